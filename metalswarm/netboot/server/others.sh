# Keeps old systems on other disks apart from the new one, which finds its file systems by UUID or label. Runs after the
# variable `names`, which has the UUIDs and labels of the image.
# shellcheck shell=sh disable=SC2154 # the variables of the machine

tell() { # TAG DEVICE: what is known of a partition and its file system
    blkid -p -o value -s "$1" "$2" 2>/dev/null
}

is_name() { # UUID OR LABEL: of the new system
    [ "$1" ] && printf '%s\n' "$names" | grep -Fxqi -e "$1"
}

is_mistakable() { # DEVICE: cloud-init reads each file system that is called CIDATA
    old_label=$(tell LABEL "$1")
    [ "$old_label" = CIDATA ] || [ "$old_label" = cidata ] || is_name "$old_label" || is_name "$(tell UUID "$1")"
}

rename_file_system() { # DEVICE: gives it another UUID and label, and keeps its files
    case $(tell TYPE "$1") in
    ext[234])
        # With the seed of its checksums stored, the UUID can change without a check of the whole file system.
        ! tune2fs -l "$1" | grep -qw metadata_csum || tune2fs -O metadata_csum_seed "$1" || return
        tune2fs -U random -L OLD "$1"
        ;;
    xfs)
        # A mount writes what a power cut has left in the log.
        mkdir -p /run/old
        mount -t xfs -o nouuid "$1" /run/old && umount /run/old &&
            xfs_db -x -p xfs_admin -c 'uuid generate' -c 'label OLD' "$1"
        ;;
    vfat) fatlabel "$1" OLD && fatlabel -i -r "$1" ;;
    *)
        echo "it is $(tell TYPE "$1")"
        false
        ;;
    esac >/run/error 2>&1
}

rename_table() { # DISK: gives new UUIDs to the disk and its partitions where they are those of the new system
    old_id=$(sfdisk --disk-id "$1" 2>/dev/null)
    if is_name "${old_id#0x}"; then
        new_id=$(cat /proc/sys/kernel/random/uuid)
        case $old_id in 0x*) new_id=0x${new_id%%-*} ;; esac
        sfdisk --quiet --no-reread --no-tell-kernel --disk-id "$1" "$new_id" || return
    fi
    for number in $(sfdisk --dump "$1" 2>/dev/null | sed -n 's/^.*[^0-9]\([0-9]*\) : start=.*/\1/p'); do
        ! is_name "$(sfdisk --part-uuid "$1" "$number" 2>/dev/null)" ||
            sfdisk --quiet --no-reread --no-tell-kernel --part-uuid "$1" "$number" \
                "$(cat /proc/sys/kernel/random/uuid)" || return
    done
} 2>/run/error

keep_apart() { # DISK...
    for other in "$@"; do
        # shellcheck disable=SC2012 # names of devices are single words
        for device in "$other" $(ls -d /sys/class/block/"${other##*/}"/"${other##*/}"* 2>/dev/null | sed 's|.*/|/dev/|'); do
            is_mistakable "$device" || continue
            rename_file_system "$device" ||
                fail "$device has a UUID or label that the new system looks for, and it cannot be changed: $(tail -n 1 /run/error). \
The disk for the new system was not changed. Next: erase the other one with \`wipe\`, or take it out"
            report renamed "$device, which could be taken for a part of the new system; its files stay"
        done
        rename_table "$other" || fail "cannot change the UUIDs of the partitions of $other: $(cat /run/error)"
    done
}
