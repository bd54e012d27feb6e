#!/bin/sh
# Installs the Debian packages that tests need beside those of the lab.
set -eu
export DEBIAN_FRONTEND=noninteractive
wanted= masked=

restore() {
    for unit in $masked; do
        systemctl unmask --runtime "$unit"
        # The package enables its server, which would listen to the network after the next boot.
        if systemctl --quiet is-enabled "$unit"; then systemctl disable "$unit"; fi
    done
}
trap restore EXIT
trap 'exit 130' HUP INT TERM

installed() { [ "$(dpkg-query --show --showformat '${db:Status-Status}' "$1" 2>/dev/null)" = installed ]; }

# Tests start servers of their own. The mask keeps the package from starting one.
want_server() {
    wanted="$wanted $1"
    shift
    for unit; do
        if [ "$(systemctl show --value --property LoadState "$unit" 2>/dev/null)" = not-found ]; then
            masked="$masked $unit"
            systemctl mask --runtime "$unit"
        fi
    done
}

installed dnsmasq-base || wanted="$wanted dnsmasq-base"
installed rsync || wanted="$wanted rsync"
installed nftables || wanted="$wanted nftables"
installed restic || wanted="$wanted restic"
# Ubuntu has Chromium only as a snap, which a container cannot install.
if ! installed chromium && grep -qs '^ID=debian' /etc/os-release; then wanted="$wanted chromium fonts-dejavu-core"; fi
installed openssh-server || want_server openssh-server ssh.service ssh.socket
installed knot || want_server knot knot.service
if [ -n "$wanted" ]; then
    echo "installing Debian packages:$wanted"
    apt-get -qq update
    # shellcheck disable=SC2086
    apt-get -qq -oDPkg::Lock::Timeout=300 install --yes --no-install-recommends $wanted
fi
