"""Lists of servers that other programs and people have written."""
