# Installs packages that the image lacks on this machine. The new system's own dpkg does it, so that later updates keep them.
# shellcheck shell=sh disable=SC2154 # the variables of the machine

fetch_packages() { # sets $archives
    [ ! "$packages" ] || fetch "$folder/packages.tar" "$packages" /run/packages
    [ ! "$microcode" ] || fetch "$folder/$microcode_file" "$microcode" /run/microcode
    # shellcheck disable=SC2034 # for the caller
    archives="${packages:+/run/packages }${microcode:+/run/microcode}"
}

grow_root() { # only the partition
    echo ', +' | sfdisk --quiet --no-reread --partno "$root" "$disk" 2>/run/error ||
        fail "cannot enlarge partition $root of $disk: $(cat /run/error)"
    read_table
}

add_packages() { # ARCHIVE...
    grow_root # the image is as small as possible
    for path in /sys/class/block/"${disk##*/}"/*/partition; do
        [ "$(cat "$path")" != "$root" ] || target=${path%/partition}
    done
    target=/dev/${target##*/}
    wait_for_block "$target"
    mount_new "$target"
    report adding "drivers and firmware"
    install_packages "$@" || fail "cannot add drivers to the new system: $(tail -n 3 /run/error)"
    unmount_new
}

mount_new() { # DEVICE: enlarges the new system's file system, and mounts it for a chroot at /run/new
    # Status 1 means that errors were corrected.
    e2fsck -f -p "$1" >/run/error 2>&1 || [ $? = 1 ] || fail "cannot check $1: $(tail -n 3 /run/error)"
    # Until the kernel has loaded ext4, resize2fs would write all inode tables: 15 GB for each TB.
    RESIZE2FS_FORCE_LAZY_ITABLE_INIT=1 resize2fs "$1" >/run/error 2>&1 ||
        fail "cannot enlarge $1: $(tail -n 3 /run/error)"
    mkdir -p /run/new
    mount -t ext4 "$1" /run/new || fail "cannot mount $1"
    for place in dev proc sys; do mount -o bind "/$place" "/run/new/$place"; done
    mount -t tmpfs run /run/new/run
}

follow_firmware() { # FOLDER of apt: Debian's images have only `main`, so firmware and microcode would get no updates
    for list in "$1/sources.list" "$1/sources.list.d/debian.sources"; do
        [ ! -e "$list" ] || sed -Ei '/non-free-firmware/! s/^((Components:|deb) (.* )?main)( |$)/\1 non-free-firmware\4/' "$list"
    done
}

install_packages() { # ARCHIVE...: no service may start here
    mkdir -p /run/new/var/tmp/packages
    has_kernel=$(ls /run/packages 2>/dev/null)
    [ "$distribution" != debian ] || [ ! "$packages$microcode" ] || follow_firmware /run/new/etc/apt
    for archive; do
        chroot /run/new tar -x -C /var/tmp/packages <"$archive" 2>/run/error && rm "$archive" || return
    done
    # shellcheck disable=SC2016 # for the shell of the new system
    chroot /run/new /bin/sh -euc '
        mount -a
        printf "#!/bin/sh\nexit 101\n" >/usr/sbin/policy-rc.d
        chmod 755 /usr/sbin/policy-rc.d
        export DEBIAN_FRONTEND=noninteractive LC_ALL=C
        set -- /var/tmp/packages/*.deb
        [ ! -e "$1" ] || dpkg --force-unsafe-io --unpack "$@"
        dpkg --configure --pending
        # These kernels have few drivers, and the boot loader would prefer them.
        if [ "$0" ]; then
            small=$(dpkg-query --show --showformat "\${Package}\n" "linux-image*-cloud-amd64" "linux-image*-kvm" || true)
            [ ! "$small" ] || dpkg --purge $small
        fi
        rm -r /var/tmp/packages /usr/sbin/policy-rc.d
    ' "$has_kernel" >/run/error 2>&1 </dev/null
}

unmount_new() { # the last mounted first
    # shellcheck disable=SC2013 # /proc/mounts escapes spaces
    for place in $(cut -d ' ' -f 2 /proc/mounts | grep '^/run/new' | sort -r); do umount "$place"; done
}
