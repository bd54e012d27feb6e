# Downloads a file, and checks it before it gets its name.
# Arguments: digest, destination, mode (octal), seconds, probe. The URL is passed on standard input, also to curl: it
# may hold a login, and every user can read argument lists.
# shellcheck shell=sh

digest=$1 destination=$2 mode=$3 seconds=$4 probe=$5
unchanged=45 digest_differs=46 curl_failed=47 cannot_run=49 # exit statuses that download.py reads
IFS= read -r line
has() { [ -f "$1" ] && [ ! -L "$1" ] && [ "$(sha256sum <"$1" | cut -d' ' -f1)" = "$2" ]; }
if has "$destination" "$digest"; then
  [ "$(stat -c '%a %u:%g' -- "$destination")" != "$mode 0:0" ] || exit "$unchanged"
  chown 0:0 -- "$destination"
  chmod -- "$mode" "$destination"
  exit 0
fi
folder=$(dirname -- "$destination")
mkdir -p -- "$folder"
tmp=$(mktemp -- "$folder/.metalswarm.XXXXXXXX")
trap 'rm -f -- "$tmp"' EXIT
trap 'exit 143' HUP INT TERM
printf '%s\n' "$line" |
  curl --fail --silent --show-error --location --proto '=http,https' --retry 3 --retry-connrefused \
    --connect-timeout 15 --max-time "$seconds" --output "$tmp" --config - || exit "$curl_failed"
if ! has "$tmp" "$digest"; then sha256sum <"$tmp" | cut -d' ' -f1; exit "$digest_differs"; fi
chown 0:0 -- "$tmp"
chmod -- "$mode" "$tmp"
[ -z "$probe" ] || "$tmp" "$probe" </dev/null >&2 || exit "$cannot_run"
sync -- "$tmp"
mv -fT -- "$tmp" "$destination"
if command -v restorecon >/dev/null 2>&1; then restorecon -- "$destination" || true; fi
sync -- "$folder"
