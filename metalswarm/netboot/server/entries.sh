# UEFI boot entries. Without one, firmware may start an old system on another disk.

efi_partition() { # DISK: the number of its EFI system partition, if it has one
    sfdisk --dump "$1" 2>/dev/null | sed -En 's/^.*[^0-9]([0-9]+) : start=.*type=(C12A7328-|ef).*/\1/p' | head -n 1
}

list_entries() { # TITLE: the numbers of the entries whose title begins with it
    efibootmgr | sed -En "s/^Boot([0-9A-F]{4})[* ] $1.*/\\1/p"
}

add_entry() { # DISK TITLE: first in the boot order
    efibootmgr --quiet --create --disk "$1" --part "$(efi_partition "$1")" --label "$2" --loader '\EFI\BOOT\BOOTX64.EFI'
}

delete_entries() { # NUMBER...
    for entry; do efibootmgr --quiet --bootnum "$entry" --delete-bootnum || return; done
}

replace_entries() { # DISK...: adds an entry for each one, and removes our earlier ones
    earlier=$(list_entries 'Metalswarm ')
    for entry_disk; do add_entry "$entry_disk" "Metalswarm ${entry_disk##*/}" || return; done
    delete_entries $earlier
}
