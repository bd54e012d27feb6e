# Makes UEFI firmware start the new system. Runs in the RAM system after entries.sh and the variable `others`.
# shellcheck shell=sh disable=SC2154 # the variables of the machine

EFI=/sys/firmware/efi

rival_disks() { # the disks that stay, and from which the firmware could boot
    for other in $others; do [ ! "$(efi_partition "$other")" ] || printf '%s ' "$other"; done
}

warn_of_boot_code() { # a legacy BIOS does not tell its order
    for other in $others; do
        [ "$(od -An -tx1 -j 510 -N 2 "$other")" != ' 55 aa' ] || [ "$(head -c 440 "$other" | tr -d '\000' | wc -c)" = 0 ] ||
            report warning "$other has a boot loader too. If it starts, put $disk first in the BIOS setup"
    done
}

check_boot_order() { # before a disk is changed. Without a rival, firmware finds the new system by itself.
    [ -d $EFI ] || { warn_of_boot_code; return; }
    modprobe -q efivarfs
    mount -t efivarfs efivarfs $EFI/efivars
    # shellcheck disable=SC2046 # a list of disks
    set -- $(rival_disks)
    [ $# != 0 ] || return 0
    # shellcheck disable=SC2046 # a list of numbers
    { add_entry "$1" 'Metalswarm test' && delete_entries $(list_entries 'Metalswarm test'); } 2>/run/error ||
        fail "the firmware accepts no boot entry ($(head -n 1 /run/error)), so the old system on $(rival_disks)could \
start; nothing was changed. Next: unlock the boot order in the firmware's setup, or erase that disk with \`wipe\`"
}

boot_first() { # DISK...
    [ -d $EFI ] || return 0
    replace_entries "$@" 2>/run/error && return
    why="the firmware accepts no boot entry for $* ($(tail -n 1 /run/error))"
    [ ! "$(rival_disks)" ] || fail "$why, so the old system on $(rival_disks)could start. Next: delete unused boot \
entries in the firmware's setup, or erase that disk with \`wipe\`"
    report warning "$why; it must find the disk by itself"
}
