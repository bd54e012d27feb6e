# Installs the root file system of a Debian image on one disk or a mirror of two, and prepares the disks for Docker. Runs
# in the RAM system after the variables of install.sh, and: disks data data_root root_start root_size layout tool
# shellcheck shell=sh disable=SC2154 # the variables of the machine
# shellcheck disable=SC2012,SC2046,SC2086 # lists of devices, whose names are single words

export MDADM_NO_UDEV=1
BIOS_BOOT=21686148-6449-6E6F-744E-656564454649

must() { # COMMAND...
    "$@" >/run/error 2>&1 || fail "$* failed: $(tail -n 3 /run/error)"
}

partitions() { # NUMBER DISK...: the device files of this partition
    number=$1
    shift
    for each; do
        case $each in *[0-9]) echo "${each}p$number" ;; *) echo "$each$number" ;; esac
    done
}

partition() { # TABLE DISK...: the last partition ends before the smallest disk does, so that a smaller spare fits
    table=$1
    shift
    smallest=$(for each; do blockdev --getsize64 "$each"; done | sort -n | head -n 1)
    # shellcheck disable=SC2017 # whole MiB first
    size=$((smallest / 1048576 * 99 / 100 - 320))
    if [ $# = 2 ]; then type=R; else type=L; fi
    for each; do
        # Old arrays and file systems would reappear in partitions at the same place.
        must wipefs --all --force $(ls -d /sys/class/block/"${each##*/}"/"${each##*/}"* 2>/dev/null | sed 's|.*/|/dev/|') "$each"
        printf 'label: gpt\n%bsize=%sM, type=%s\n' "$table" "$size" "$type" >/run/table
        must sfdisk --quiet --lock --wipe always --wipe-partitions always "$each" </run/table
    done
    udevadm settle --timeout=30
}

join() { # ARRAY NAME METADATA PARTITION...: sets $device to the only partition, or to a new mirror of both
    array=$1 label=$2 metadata=$3
    shift 3
    for each; do wait_for_block "$each"; done
    device=$1
    [ $# = 2 ] || return 0
    device=$array
    must mdadm --create "$array" --run --level=1 --raid-devices=2 --homehost=any --name="$label" --metadata="$metadata" \
        --bitmap=internal "$@"
}

uuid() { blkid -p -o value -s UUID "$1"; }

for each in $disks $data; do wait_for_block "$each"; done
refuse_data
check_boot_order
fetch "$folder/disk.zst" "$digest" /run/image
fetch "$folder/layout.tar" "$layout" /run/layout
fetch_packages
modprobe -q raid1
# The first copy of each mirror continues after the boot.
echo 0 >/proc/sys/dev/raid/speed_limit_min
echo 1 >/proc/sys/dev/raid/speed_limit_max
before_writing
keep_apart $others
erase_disks $wipe

report writing "$disks"
partition "size=1M, type=$BIOS_BOOT\\nsize=300M, type=U\\n" $disks
# Firmware must see a plain file system, so its header is at the end. Nobody may mount half of the root.
join /dev/md0 esp 1.0 $(partitions 2 $disks)
esp=$device
join /dev/md1 root 1.2 $(partitions 3 $disks)
system=$device
block=1048576
while [ $((root_start % block)) != 0 ]; do block=$((block / 2)); done
zstd -d -q -c /run/image |
    dd of="$system" bs=$block skip=$((root_start / block)) iflag=fullblock,count_bytes count="$root_size" 2>/run/error ||
    fail "cannot write $system: $(cat /run/error)"
rm /run/image
# Firmware rejects FAT32 below 65,525 clusters. BusyBox's mkdosfs makes fewer on disks with large sectors.
must mkfs.fat -F 32 -s 1 -n ESP "$esp"
mount_new "$system"

mkdir -p /run/new/boot/efi /run/new/etc/default/grub.d /run/new/var/lib/cloud/seed/nocloud /dev/disk/by-uuid
(umask 077 && write_seed /run/new/var/lib/cloud/seed/nocloud)
# The image finds its root by the UUID of a partition, which an array does not have. GRUB needs the link.
ln -sf "$system" "/dev/disk/by-uuid/$(uuid "$system")"
ln -sf "$esp" "/dev/disk/by-uuid/$(uuid "$esp")"
printf 'GRUB_DISABLE_LINUX_UUID=false\nGRUB_DISABLE_LINUX_PARTUUID=true\nGRUB_FORCE_PARTUUID=\n' \
    >/run/new/etc/default/grub.d/99_metalswarm.cfg
printf 'UUID=%s / ext4 errors=remount-ro 0 1\nUUID=%s /boot/efi vfat umask=077,nofail 0 0\n' \
    "$(uuid "$system")" "$(uuid "$esp")" >/run/new/etc/fstab
# With this file, Debian's package would try to install GRUB on the array at each update, and fail.
rm -f /run/new/etc/grub.d/enable_cloud
printf '%s' "$tool" >/run/new/usr/local/sbin/metalswarm-disks
chmod 755 /run/new/usr/local/sbin/metalswarm-disks

report adding "mdadm and the boot loaders"
initrd_before=$(ls -i /run/new/boot/initrd.img-*)
install_packages /run/layout $archives || fail "cannot add packages: $(tail -n 3 /run/error)"
# An image that has mdadm already knows nothing of these arrays.
if [ "$initrd_before" = "$(ls -i /run/new/boot/initrd.img-*)" ]; then
    must chroot /run/new /bin/sh -ec '/usr/share/mdadm/mkconf >/etc/mdadm/mdadm.conf; update-initramfs -u -k all'
fi
must chroot /run/new /usr/local/sbin/metalswarm-disks loaders
grep -qs "root=UUID=$(uuid "$system")" /run/new/boot/grub/grub.cfg || must chroot /run/new update-grub
echo 'post-invoke=/usr/local/sbin/metalswarm-disks loaders-if-changed' >/run/new/etc/dpkg/dpkg.cfg.d/metalswarm
boot_first $disks

# Last, so that an installation that fails earlier finds these disks empty again.
if [ "$data" ]; then
    report writing "$data"
    partition '' $data
    join /dev/md2 docker 1.2 $(partitions 1 $data)
    must chroot /run/new /usr/sbin/mkfs.ext4 -q -F -L docker "$device"
    [ "$device" != /dev/md2 ] || mdadm --detail --brief /dev/md2 >>/run/new/etc/mdadm/mdadm.conf
    mkdir -p "/run/new$data_root"
    # Without the disk, the host boots and Docker does not start.
    options=nofail,x-systemd.wanted-by=local-fs.target,x-systemd.required-by=docker.service,x-systemd.before=docker.service
    echo "UUID=$(uuid "$device") $data_root ext4 $options 0 2" >>/run/new/etc/fstab
fi
unmount_new
mdadm --stop --scan >/dev/null 2>&1
sync
report installed "$(cut -d ' ' -f 1,2 /run/key.pub)" $END
