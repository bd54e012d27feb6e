# Logs in with a temporary key, and passes on the streams of the source's script.
# Arguments: address of the source, options of ssh. A pipe hides the status of its first command.
# shellcheck shell=sh

cd "${0%/*}" || exit
address=$1; shift
# `ufw limit` rejects the sixth connection within this time. It counts rejected ones too, so polling prolongs the ban.
limit_seconds=30
limited() {
  grep -q '^@UNREACHABLE@' log &&
    [ -n "$(find @LOGINS@ -name "$address" -newermt "$limit_seconds seconds ago")" ]
}
rm -f failed
until : >log; ssh -F /dev/null -E log -T -i key "$@" -- "$address" serve; do
  limited || { cat log >&2; : >failed; break; }
  sleep $((limit_seconds + 1))
done | {
  while IFS= read -r line; do
    case $line in *'@STARTED@') touch "@LOGINS@/$address"; exec cat ;; esac
  done
  echo '@NOT_STARTED@' >&2
  exit 1
} && [ ! -e failed ]
