"""Review of an update before it is merged: the comment of a pull request."""
