# Lists the processes that hold locks of a package manager.
# Arguments: lock files. Prints `pid path command line` for each process that holds one of them. dnf and yum write their
# pid into a file and hold no kernel lock on it. For other files, a holder has the file open with a lock on that
# descriptor. Inode numbers in /proc/locks are ambiguous across file systems, and differ from `stat` on an overlay.
# shellcheck shell=sh

holder() { printf '%s %s %s\n' "$1" "$2" "$(tr '\0' ' ' <"/proc/$1/cmdline" 2>/dev/null | head -c 200)"; }
folders=$(grep -v -- '->' /proc/locks | while read -r _ _ _ _ pid _; do
  if [ "$pid" -gt 0 ] 2>/dev/null; then echo "/proc/$pid/fd"; fi
done | sort -u)
for path; do
  [ -e "$path" ] || continue
  case "$path" in *.pid)
    pid=$(head -c 20 -- "$path" | tr -cd 0-9)
    if [ -n "$pid" ] && [ -e "/proc/$pid/stat" ]; then holder "$pid" "$path"; fi
    continue
  esac
  [ -n "$folders" ] || continue
  # shellcheck disable=SC2086 # one word for each directory
  find $folders -lname "$(readlink -f -- "$path")" 2>/dev/null | while IFS=/ read -r _ _ pid _ fd; do
    if grep -q '^lock:' "/proc/$pid/fdinfo/$fd" 2>/dev/null; then holder "$pid" "$path"; fi
  done
done
