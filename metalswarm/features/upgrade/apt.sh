# Settings and functions for the steps of an upgrade with apt.
# Pins keep the engine's version with `engine: keep` too. Unlike a hold, they cannot outlast a killed script.
# The downloads have their own directory, which `apt-get clean` does not empty while the host waits for its turn.
# shellcheck shell=sh disable=SC2086 # variables hold several arguments

export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 LC_ALL=C
archives=/var/cache/metalswarm/upgrade
pins=$(mktemp)
trap 'rm -f "$pins"' EXIT
dpkg-query --show @ENGINES@ 2>/dev/null | while read -r name version; do
  [ -z "$version" ] || printf 'Package: %s\nPin: version %s\nPin-Priority: 1001\n\n' "$name" "$version"
done >"$pins"
[ ! -e /etc/apt/preferences ] || cat /etc/apt/preferences >>"$pins"
simulate() { apt-get --simulate -o Dir::Etc::Preferences="$pins" "$@"; }
get() {
  mkdir -p "$archives/partial"
  apt-get -y -q -o DPkg::Lock::Timeout=120 -o Dir::Etc::Preferences="$pins" -o Dir::Cache::Archives="$archives" \
    -o APT::Get::AutomaticRemove=false -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@"
}
# shellcheck disable=SC2034 # the steps use it
upgrade='upgrade --with-new-pkgs --fix-broken --no-remove'
helper='install --no-install-recommends --no-remove needrestart'
can_add_helper() { [ ! -x /usr/sbin/needrestart ] && simulate $helper >/dev/null 2>&1; }
# apt offers no kernel that is held or was installed by hand.
old_kernels() {
  # shellcheck disable=SC2012 # kernels have plain names
  newest=$(ls /boot/vmlinuz-* 2>/dev/null | sort -V | tail -n 1)
  simulate autoremove | sed -En 's/^(Remv|Purg) (linux-[a-z-]+-[0-9]+\.[^ ]+).*/\2/p' | while read -r name; do
    case ${name%-unsigned} in *-"$(uname -r)" | *-"${newest#*-}") ;; *) echo "$name" ;; esac
  done
}
