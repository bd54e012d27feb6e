"""The stack file and the inventory as the user writes them."""
