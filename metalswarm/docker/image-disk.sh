# find out whether images need a mount to be on the disk of Docker's data
# shellcheck shell=sh
# Arguments: the data directories of Docker and of containerd, which need not exist.
device_of() {
    path=$1
    while [ ! -e "$path" ]; do path=$(dirname -- "$path"); done
    stat -Lc %d -- "$path"
}
# Somebody else has placed or filled it.
if [ -L "$2" ] || mountpoint -q -- "$2" || { [ -d "$2" ] && [ -n "$(ls -A -- "$2")" ]; }; then exit 0; fi
docker=$(device_of "$1")
containerd=$(device_of "$2")
[ "$docker" = "$containerd" ] || echo yes
