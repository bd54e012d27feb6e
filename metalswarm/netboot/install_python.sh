# Installs Python on a boot host. Prints "no apt" or a version that is too old, else nothing.
# shellcheck shell=sh

command -v apt-get >/dev/null || { echo no apt; exit; }
if ! command -v python3 >/dev/null; then
    export DEBIAN_FRONTEND=noninteractive
    for _ in $(seq 100); do
        # Its option for the lock does not cover the lists.
        said=$(apt-get -qq update 2>&1) && break
        case $said in *"not get lock"*) sleep 3 ;; *) echo "$said" >&2; exit 1 ;; esac
    done
    apt-get -qq -oDPkg::Lock::Timeout=300 install --yes --no-install-recommends python3 >&2
fi
python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))' || python3 --version
