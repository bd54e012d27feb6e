# Functions for the files with authorized keys.
# `key_files USER [CONNECTION]` prints the paths; CONNECTION has the format of `sshd -C`.
# `append_key USER FILE LINES` also creates the file. sshd reads it as the user, who must not become the owner of
# anything outside the home directory.
# shellcheck shell=sh

home_of() { getent passwd "$1" | cut -d : -f 6; }
append_key() (
  case $2 in "$(home_of "$1")"/*) owner=$1 mode=u=rwX ;; *) owner=root mode=u=rwX,go=rX ;; esac
  [ -d "${2%/*}" ] || install -d -m "$mode" -o "$owner" "${2%/*}"
  [ -e "$2" ] || install -m "$mode" -o "$owner" /dev/null "$2"
  [ -z "$(tail -c 1 "$2")" ] || echo >>"$2"
  printf '%s\n' "$3" >>"$2"
)
key_files() (
  settings=$(PATH=$PATH:/usr/sbin sshd -T -C "user=$1${2:+,$2}") || exit
  printf '%s\n' "$settings" | sed -n 's/^authorizedkeysfile //Ip' | tr ' ' '\n' |
    u=$1 U=$(id -u "$1") h=$(home_of "$1") awk '
      BEGIN { token["%"] = "%"; token["h"] = ENVIRON["h"]; token["u"] = ENVIRON["u"]; token["U"] = ENVIRON["U"] }
      $0 != "none" {
        for (path = ""; at = index($0, "%"); $0 = substr($0, at + 2))
          path = path substr($0, 1, at - 1) token[substr($0, at + 1, 1)]
        print ((path $0) ~ /^\// ? "" : token["h"] "/") path $0
      }'
)
