# UEFI boot entries. Without one, firmware may start an old system on another disk.

efi_partition() { # DISK: the number of its EFI system partition, if it has one
    sfdisk --dump "$1" 2>/dev/null | sed -En 's/^.*[^0-9]([0-9]+) : start=.*type=(C12A7328-|ef).*/\1/p' | head -n 1
}

replace_entries() { # DISK...: puts an entry for each one first in the boot order, and removes our earlier ones
    listing=$(efibootmgr) || return
    for entry_disk; do
        efibootmgr --quiet --create --disk "$entry_disk" --part "$(efi_partition "$entry_disk")" \
            --label "Metalswarm ${entry_disk##*/}" --loader '\EFI\BOOT\BOOTX64.EFI' || return
    done
    for entry in $(printf '%s\n' "$listing" | sed -En 's/^Boot([0-9A-F]{4})[* ] Metalswarm .*/\1/p'); do
        efibootmgr --quiet --bootnum "$entry" --delete-bootnum || return
    done
}
