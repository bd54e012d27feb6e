# Disables and deletes systemd units.
# Arguments: folder, names of stopped units. Prints the units that existed.
# shellcheck shell=sh

folder=$1 removed=
shift
for unit; do
  [ -e "$folder/$unit" ] || continue
  systemctl disable --quiet --no-reload -- "$unit" || true
  rm -f -- "$folder/$unit"
  removed="$removed $unit"
done
[ -n "$removed" ] || exit 0
find "$folder" -maxdepth 1 -type d -exec sync -- {} +
systemctl daemon-reload
# shellcheck disable=SC2086 # one word for each unit
systemctl reset-failed -- $removed 2>/dev/null || true
echo "$removed"
