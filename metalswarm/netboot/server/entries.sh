# UEFI boot entries. Without one, firmware may start an old system on another disk.
# shellcheck shell=sh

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

boot_order() { efibootmgr | sed -n 's/^BootOrder: //p' | tr , ' '; }

leading_network_entries() { # the numbers before the first entry of another kind
    for entry in $(boot_order); do
        efibootmgr --verbose | grep -Eq "^Boot$entry.*(MAC\(|IPv[46]|Uri\(|PXE|Network)" || break
        echo "$entry"
    done
}

put_first() { # NUMBER...
    # shellcheck disable=SC2046 # a list of numbers
    efibootmgr --quiet --bootorder "$(printf '%s\n' "$@" $(boot_order) | awk '!seen[$0]++' | xargs | tr ' ' ,)"
}

# shellcheck disable=SC2086 # lists of numbers
replace_entries() { # DISK...: adds an entry for each one, and removes our earlier ones
    earlier=$(list_entries 'Metalswarm ')
    # Providers of rented servers start their rescue system by a network boot.
    leading=${network_first:+$(leading_network_entries)}
    for entry_disk; do add_entry "$entry_disk" "Metalswarm ${entry_disk##*/}" || return; done
    [ ! "$leading" ] || put_first $leading || return
    delete_entries $earlier
}
