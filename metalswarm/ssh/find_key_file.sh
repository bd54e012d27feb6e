# Finds the authorized keys files of a user. Arguments: those of `key_files`.
# Prints for each file whether it is `present`, `absent` or `read-only`, and its path.
# shellcheck shell=sh

. ./key_files.sh

files=$(key_files "$@")
[ -z "$files" ] || printf '%s\n' "$files" | while IFS= read -r file; do
  state=present folder=$(dirname "$(readlink -m "$file")")
  while [ ! -e "$folder" ]; do folder=$(dirname "$folder"); done
  if [ ! -e "$file" ]; then state=absent; elif [ ! -f "$file" ] || [ ! -w "$file" ]; then state=read-only; fi
  [ -w "$folder" ] || state=read-only
  printf '%s %s\n' "$state" "$file"
done
