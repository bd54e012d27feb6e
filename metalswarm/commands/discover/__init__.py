"""Search for BMCs in address ranges, and inventory entries for them."""
