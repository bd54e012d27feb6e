# Takes the lock that each script needs to change authorized keys. It is held until the script ends.
# shellcheck shell=sh

(umask 077; : >>/run/metalswarm-keys.lock)
exec 9</run/metalswarm-keys.lock
flock 9
