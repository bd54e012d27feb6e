# Defines `get`, which runs apt-get without questions and starts no service.
# The policy file keeps services from starting during an installation, with the package's configuration instead of
# ours. Only our own policy file is ever removed. A killed run leaves it behind, and the next run removes it. `flock`
# separates our own runs: the first to end would remove the file of the second.
# shellcheck shell=sh

export DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=l
exec 9>/run/metalswarm-packages.lock
flock -w 600 9
policy=/usr/sbin/policy-rc.d
if [ ! -e "$policy" ] || grep -q metalswarm "$policy"; then
  printf '#!/bin/sh\n# metalswarm: while packages are installed\nexit 101\n' >"$policy"
  chmod 0755 "$policy"
  trap 'rm -f "$policy"' EXIT
  trap 'exit 143' HUP INT TERM
fi
get() {
  apt-get -y -q -o DPkg::Lock::Timeout=120 \
    -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@" 9>&-
}
