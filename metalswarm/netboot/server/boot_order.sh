# Makes UEFI firmware start the new system. Runs in the RAM system after entries.sh and the variable `others`.

EFI=/sys/firmware/efi

rival_disks() { # the disks that stay, and from which the firmware could boot
    for other in $others; do [ ! "$(efi_partition "$other")" ] || printf '%s ' "$other"; done
}

check_boot_order() { # before a disk is changed. Without a rival, firmware finds the new system by itself.
    [ -d $EFI ] || return 0
    modprobe -q efivarfs
    mount -t efivarfs efivarfs $EFI/efivars
    [ "$(rival_disks)" ] || return 0
    # Firmware deletes this variable at the next boot, and ignores a number without an entry.
    probe=$EFI/efivars/BootNext-8be4df61-93ca-11d2-aa0d-00e098032b8c
    printf '\007\000\000\000\376\377' | dd of=$probe bs=6 iflag=fullblock 2>/run/error && rm $probe ||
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
