"""The places of the volume backups on a host."""

FOLDER = "/etc/metalswarm-backup"
SCRIPT = f"{FOLDER}/backup.sh"
STATE = "/var/lib/metalswarm-backup"
REPOSITORY = f"{STATE}/repository"
