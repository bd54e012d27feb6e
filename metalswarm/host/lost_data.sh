# Finds out whether a data directory has lost the data of the last update, and which mount is missing.
# Services start with an empty folder too, so the folder may have new data. All of it is then newer than the record. A
# restored copy may be newer too, but has the mark.
# Arguments: directory, file that shows its earlier use, record, name of the mark.
# shellcheck shell=sh

folder=$(readlink -m -- "$1") used=$2 record=$3
[ ! -e "$folder/$4" ] || exit 0
path=$folder missing=
while [ "$path" != / ]; do
  if ! mountpoint -q -- "$path"; then
    unit=$(systemd-escape --path --suffix=mount -- "$path")
    if awk -v path="$path" '$1 !~ /^#/ && $2 == path { found = 1 } END { exit !found }' /etc/fstab 2>/dev/null; then
      missing="fstab $path"
    elif [ "$(systemctl show --property=LoadState --value -- "$unit")" = loaded ]; then
      missing="unit $unit"
    fi
    [ -z "$missing" ] || break
  fi
  path=$(dirname -- "$path")
done
if [ -e "$record" ]; then
  [ -z "$(find "$folder" -mindepth 1 -maxdepth 2 ! -newer "$record" -print -quit 2>/dev/null)" ] || exit 0
else
  [ -e "$used" ] && [ -n "$missing" ] && [ -z "$(ls -A -- "$folder" 2>/dev/null)" ] || exit 0
fi
echo "lost yes"
echo "$missing"
