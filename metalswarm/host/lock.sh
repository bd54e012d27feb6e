#!/bin/bash
# Holds a lock until standard input ends or falls silent. Prints "held", or "busy" and the last holder.
set -eu
file=$1 mode=$2 holder=$3 silence=$4

umask 077
exec 9>>"$file"
# A holder that has just ended may need a moment to go.
status=0
flock "--$mode" --wait 1 9 || status=$?
if [ "$status" = 1 ]; then
    printf 'busy %s\n' "$(head -n 1 "$file")"
    exit
fi
[ "$status" = 0 ] || exit "$status"
printf '%s, since %s\n' "$holder" "$(date -u '+%F %T UTC')" >"$file"
echo held
while read -r -t "$silence" _; do :; done
