"""Services and their tasks as the managers list them: placement, state and errors."""
