# read what the installed Docker Engine has
# shellcheck shell=sh
# Arguments: the data directory, and names of settings.
root=$1
shift
for driver in overlay2 fuse-overlayfs btrfs zfs; do
    if [ -d "$root/$driver" ] && [ -n "$(ls -A "$root/$driver")" ]; then
        echo 'has_classic_data yes'
        break
    fi
done
for setting; do
    program=$(command -v dockerd)
    grep -qF -- "$setting" "$program" || echo "unknown $setting"
done
