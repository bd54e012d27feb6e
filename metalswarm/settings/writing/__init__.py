"""New settings files, and edits of existing ones."""
