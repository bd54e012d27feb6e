# Lists the files with authorized keys of all accounts. Argument: the SSH user.
# shellcheck shell=sh disable=SC2154 # `host.py` puts `key_files` and `connection` before this text
set -eu
login=$1

# A `Match` block may give this connection other files than the usual ones.
match=$(echo "$connection" | awk 'NF == 4 {print "addr=" $1 ",host=" $1 ",laddr=" $3 ",lport=" $4}')

files_of() {
    [ -z "$match" ] || key_files "$1" "$match" || return
    key_files "$1"
}

files=$(files_of "$login")
printf '%s\n' "$files" | sed -n 's/^./own &/p'

accounts=$(
    getent passwd || exit
    # A directory service usually lists no accounts, but finds them by name.
    for home in /home/*; do getent passwd "${home##*/}" || :; done
)
printf '%s\n' "$accounts" | sort -u | while IFS=: read -r account _; do
    [ "$account" != "$login" ] || continue
    files=$(files_of "$account")
    printf '%s\n' "$files" | while IFS= read -r file; do
        if [ -f "$file" ] && [ -r "$file" ]; then
            printf 'other %s\n' "$file"
        elif [ -f "$file" ] || stat -L "$file" 2>&1 | grep -q 'Permission denied'; then
            printf 'unreadable %s\n' "$file" # NFS can deny access to root
        fi
    done
done
