# Removes a temporary key, and those that have expired. Arguments: its name, SSH user.
# A reboot deletes `key-file`, and earlier releases always used the home directory. A broken configuration of sshd must
# not fail this script, because services wait for it, and a key without its script can do nothing.
# shellcheck shell=sh

. ./temporary_key.sh

files=$(key_files "$2" || :; echo "$(home_of "$2")/.ssh/authorized_keys")
expired=$(find /run/metalswarm-*/*/key-expires ! -newermt now -printf '%h\n' 2>/dev/null || :)
for folder in "$(folder_of "$1")" $expired; do
  [ ! -S "$folder/control" ] || ssh -F /dev/null -S "$folder/control" -O exit source || :
  [ ! -e "$folder/key-file" ] || files=$(printf '%s\n' "$files"; cat "$folder/key-file")
  rm -rf "$folder"
done
ours='^restrict,expiry-time=.* '
printf '%s\n' "$files" | while IFS= read -r file; do
  [ -f "$file" ] || continue
  sed -En "s/$ours(metalswarm-[a-z]+( [0-9a-f]+)?)\$/\\1/p" "$file" | while read -r name; do
    [ -e "$(folder_of "$name")/serve" ] || { sed -i --follow-symlinks "/$ours$name\$/d" "$file"; sync "$file"; }
  done
done
