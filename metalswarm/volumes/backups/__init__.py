"""The repositories with backups of volumes."""
