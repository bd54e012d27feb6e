# Writes files atomically.
# Arguments: path, mode (octal), owner (user:group) and size of each file. Standard input: of each file its SHA-256,
# then its content. Prints the paths that changed. A full disk has no room for a second file, so an equal one is found
# first. The temporary file gets its mode and owner before the content. The size is checked, because a lost connection
# looks like the end of the content.
# shellcheck shell=sh

write() (
  path=$1 mode=$2 owner=$3 size=$4
  IFS= read -r digest || digest=
  if [ -f "$path" ] && [ ! -L "$path" ] && [ "$(stat -c '%a %U:%G' -- "$path")" = "$mode $owner" ] &&
     [ "$(sha256sum <"$path")" = "$digest  -" ]; then
    head -c "$size" >/dev/null
    exit
  fi
  case $path in */*) folder=${path%/*} ;; *) folder=. ;; esac
  [ -d "$folder/" ] || mkdir -p -- "$folder"
  [ ! -d "$path" ] || { echo "$path is a directory" >&2; exit 1; }
  tmp=$(mktemp -- "$folder/.metalswarm.XXXXXXXX")
  trap 'rm -f -- "$tmp"' EXIT
  trap 'exit 143' HUP INT TERM
  chown -- "$owner" "$tmp"
  chmod -- "$mode" "$tmp"
  head -c "$size" >"$tmp"
  [ "$(stat -c %s -- "$tmp")" -eq "$size" ] || { echo "content arrived incomplete" >&2; exit 97; }
  if [ -f "$path" ] && [ ! -L "$path" ] &&
     [ "$(stat -c '%a %u:%g %s' -- "$path")" = "$(stat -c '%a %u:%g %s' -- "$tmp")" ] &&
     [ "$(sha256sum <"$path")" = "$(sha256sum <"$tmp")" ]; then
    exit
  fi
  sync -- "$tmp"
  mv -fT -- "$tmp" "$path"
  if command -v restorecon >/dev/null 2>&1; then restorecon -- "$path" || true; fi
  printf '%s\n' "$path"
)
# Each file's four arguments give way to its directory, which has the new name only after a sync.
left=$(($# / 4))
while [ "$left" -gt 0 ]; do
  write "$1" "$2" "$3" "$4"
  case $1 in */*) set -- "$@" "${1%/*}/" ;; *) set -- "$@" . ;; esac
  shift 4
  left=$((left - 1))
done
[ "$#" -eq 0 ] || sync -- "$@"
