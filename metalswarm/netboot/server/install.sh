# Installs an image on one disk. Runs in the RAM system after the variables of this machine:
# source folder digest disk wipe name user_data meta_data network_config, and for the image: packages microcode
# microcode_file distribution root names others
# shellcheck shell=sh disable=SC2154 # the variables of the machine

write_image() {
    fetch "$folder/disk.zst" "$digest" /run/image
    fetch_packages
    before_writing
    # shellcheck disable=SC2086 # a list of disks
    keep_apart $others
    # shellcheck disable=SC2086 # a list of disks
    erase_disks $wipe
    report writing "$disk"
    # Not sparse: a hole would keep what the disk held before.
    zstd -d -q -f --no-sparse /run/image -o "$disk" 2>/run/error || fail "cannot write $disk: $(cat /run/error)"
    rm /run/image
}

read_table() {
    # udev may look at the disk at this moment, and the kernel reads no table of a disk in use.
    for _ in $(seq 50); do
        udevadm settle --timeout=30
        ! blockdev --rereadpt "$disk" 2>/run/error || break
        sleep 0.2
    done
    udevadm settle --timeout=30
}

add_seed() { # a small partition at the end of the disk, from which cloud-init learns who the machine is
    sectors=$(cat "/sys/class/block/${disk##*/}/size")
    start=$((sectors / 2048 * 2048 - 18 * 2048))
    type=c
    if sfdisk --dump "$disk" 2>/dev/null | grep -q '^label: gpt'; then
        type=EBD0A0A2-B9E5-4433-87C0-68B6B72699C7
        sfdisk --quiet --relocate gpt-bak-std "$disk" || fail "cannot move the partition table's copy on $disk"
    fi
    echo "start=$start, size=32768, type=$type" |
        sfdisk --quiet --no-reread --append "$disk" 2>/run/error || fail "cannot add a partition: $(cat /run/error)"
    read_table
    for part in /sys/class/block/"${disk##*/}"/*; do
        [ "$(cat "$part/start" 2>/dev/null)" != "$start" ] || seed=/dev/${part##*/}
    done
    wait_for_block "$seed"
    mkdosfs -n CIDATA "$seed" >/run/error 2>&1 || fail "cannot format $seed: $(cat /run/error)"
    mkdir -p /seed
    mount -t vfat "$seed" /seed || fail "cannot mount $seed"
    write_seed /seed
    umount /seed
}

wait_for_block "$disk"
check_boot_order
write_image
add_seed
if [ "$archives" ]; then
    # shellcheck disable=SC2086 # a list of files
    add_packages $archives
elif [ "$distribution" = debian ] && [ "$root" != 0 ]; then
    # Debian 12 would do it at its first boot, which ends in a kernel panic on a server without a serial port.
    grow_root
fi
boot_first "$disk"
sync
# shellcheck disable=SC2086 # a number
report installed "$(cut -d ' ' -f 1,2 /run/key.pub)" $END
