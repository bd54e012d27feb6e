"""What a preview says about volumes."""
