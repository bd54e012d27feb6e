# Installs one program from an archive.
# Arguments: archive, its kind, destination, mode (octal), stamp, the archive's digest, probe. Paths in the archive are
# never used; the content goes to a temporary file. The stamp is written last, so an interrupted run is repeated.
# shellcheck shell=sh

archive=$1 kind=$2 destination=$3 mode=$4 stamp=$5 digest=$6 probe=$7
broken=48 cannot_run=49 # exit statuses that archive.py reads
list() { case $kind in zip) unzip -Z1 "$archive" ;; *) tar -tzf "$archive" ;; esac; }
unpack() { case $kind in zip) unzip -p "$archive" "$1" ;; *) tar -xzOf "$archive" -- "$1" ;; esac; }
folder=$(dirname -- "$destination")
mkdir -p -- "$folder"
tmp=$(mktemp -- "$folder/.metalswarm.XXXXXXXX")
trap 'rm -f -- "$tmp" "$stamp.new" "$archive"' EXIT
trap 'exit 143' HUP INT TERM
names=$(list) || exit "$broken"
found=$(printf '%s\n' "$names" | awk -F/ -v name="${destination##*/}" '$NF == name')
if [ -z "$found" ] || [ "$(printf '%s\n' "$found" | wc -l)" -ne 1 ]; then
  printf 'its members are %s\n' "$(printf '%s\n' "$names" | head -n 10 | tr '\n' ' ')" >&2
  exit "$broken"
fi
unpack "$found" >"$tmp" || exit "$broken"
[ -s "$tmp" ] || exit "$broken"
chown 0:0 -- "$tmp"
chmod -- "$mode" "$tmp"
[ -z "$probe" ] || "$tmp" "$probe" </dev/null >&2 || exit "$cannot_run"
sync -- "$tmp"
member=$(sha256sum <"$tmp" | cut -d' ' -f1)
mv -fT -- "$tmp" "$destination"
if command -v restorecon >/dev/null 2>&1; then restorecon -- "$destination" || true; fi
printf 'destination %s\narchive %s\nmember %s\n' "$destination" "$digest" "$member" >"$stamp.new"
sync -- "$folder" "$stamp.new"
mv -fT -- "$stamp.new" "$stamp"
sync -- "$(dirname -- "$stamp")"
