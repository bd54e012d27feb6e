#!/bin/sh
# Maintenance of the disks that Metalswarm has set up on this server.
#   metalswarm-disks rebuild [DISK]   copy each degraded mirror onto DISK, or onto the only empty disk
#   metalswarm-disks loaders          install GRUB for UEFI and BIOS on all system disks; dpkg does it after updates
# shellcheck disable=SC2012,SC2046,SC2086,SC2116 # lists of devices, whose names are single words
set -eu
export LC_ALL=C PATH=/usr/sbin:/usr/bin:/sbin:/bin
stamp=/boot/grub/metalswarm-versions

die() {
    echo "metalswarm-disks: $1" >&2
    exit 1
}

members() { # DEVICE: the working partitions of an array, or a partition itself, without /dev
    [ -e "/sys/block/${1##*/}/md" ] || { echo "${1##*/}"; return; }
    for member in /sys/block/"${1##*/}"/md/dev-*; do
        if [ -e "/sys/class/block/${member##*/dev-}" ] && ! grep -q faulty "$member/state"; then echo "${member##*/dev-}"; fi
    done
}

disk_of() { basename "$(dirname "$(readlink -f "/sys/class/block/$1")")"; }

system_disks() {
    for partition in $(members "$(findmnt --noheadings --output SOURCE --target /)"); do echo "/dev/$(disk_of "$partition")"; done
}

. entries.sh

versions() {
    dpkg-query --show --showformat '${db:Status-Abbrev} ${Package} ${Version}\n' \
        grub-efi-amd64-signed grub-pc-bin grub2-common shim-signed
}

loaders() {
    mountpoint -q /boot/efi || mount /boot/efi
    # Firmware finds the removable path on any disk, without an entry of its own.
    grub-install --target=x86_64-efi --bootloader-id=debian --uefi-secure-boot --no-nvram --force-extra-removable
    for system_disk in $(system_disks); do
        # BIOS cannot boot from larger sectors.
        [ "$(blockdev --getss "$system_disk")" != 512 ] || grub-install --target=i386-pc "$system_disk"
    done
    versions >"$stamp"
}

is_blank() { # DISK: 64 samples spread over it can be read, and have no data
    step=$(($(cat "/sys/class/block/$1/size") / 64))
    sample() { for at in $(seq 0 63); do dd if="/dev/$1" bs=512 count=8 skip=$((at * step)) 2>/dev/null || true; done; }
    [ "$(sample "$1" | wc -c)" = 262144 ] && [ "$(sample "$1" | tr -d '\000\377' | wc -c)" = 0 ]
}

may_take() { # DISK SOURCE: it is large enough and unused, and has nothing or only old members of this server's arrays
    [ "$(blockdev --getss "/dev/$1")" = "$(blockdev --getss "/dev/$2")" ] || return 1
    end=$(sfdisk --dump "/dev/$2" | awk -F '[=,]' '/start=/ {end = $2 + $4} END {printf "%.0f", end}')
    [ "$(blockdev --getsize64 "/dev/$1")" -gt $(((end + 34) * $(blockdev --getss "/dev/$2"))) ] || return 1
    # shellcheck disable=SC2143
    [ -z "$(lsblk --noheadings --output TYPE,MOUNTPOINT "/dev/$1" | grep -Ev '^(disk|part) *$')" ] || return 1
    signatures=$(wipefs --noheadings "/dev/$1" 2>/dev/null) || return 1
    # Data without a signature is overwritten only on a disk that the operator has named.
    [ -n "$signatures" ] || { [ -n "$wanted" ] || is_blank "$1"; return; }
    last=$(lsblk --noheadings --list --output PATH "/dev/$1" | tail -n 1)
    uuid=$(mdadm --examine --export "$last" 2>/dev/null | grep '^MD_UUID=') && echo "$own" | grep -qxF "$uuid"
}

choose() { # SOURCE: the only disk that may take its copy
    found=$(for disk in ${wanted:-$(lsblk --noheadings --nodeps --output NAME,TYPE,RM | awk '$2 == "disk" && !$3 {print $1}')}; do
        # If two mirrors lack a disk, an NVMe disk goes to the mirror of its kind.
        [ "$(echo $sources | wc -w)" = 1 ] || [ "${disk%%[!n]*}" = "${1%%[!n]*}" ] || continue
        ! may_take "$disk" "$1" || echo "$disk"
    done)
    case $(echo $found | wc -w) in
    0) die "found no empty disk that is large enough for a copy of /dev/$1, and has the same sector size. Insert one; or run wipefs --all on a used one, and name it: metalswarm-disks rebuild DISK" ;;
    1) echo "$found" ;;
    *) die "several disks are empty ($(echo $found)). Name one: metalswarm-disks rebuild /dev/$(echo "$found" | head -n 1)" ;;
    esac
}

rebuild() {
    wanted=${1:+$(basename "$(readlink -f "$1")")}
    arrays=$(ls -d /sys/block/md*/md | cut -d / -f 4)
    own=$(for array in $arrays; do mdadm --detail --export "/dev/$array"; done | grep '^MD_UUID=')
    degraded=
    for array in $arrays; do
        for gone in detached failed; do mdadm --quiet "/dev/$array" --fail "$gone" --remove "$gone" 2>/dev/null || true; done
        [ "$(members "$array" | wc -l)" != 1 ] || degraded="$degraded $array"
    done
    sources=$(for array in $degraded; do disk_of "$(members "$array")"; done | sort -u)
    for source in $sources; do
        target=$(choose "$source") || continue
        echo "copying /dev/$source onto /dev/$target"
        wipefs --all --quiet $(lsblk --noheadings --list --output PATH "/dev/$target" | sort -r)
        sfdisk --dump "/dev/$source" | sed -E '/^(label-id|last-lba|device)/d; s/, uuid=[^,]*//; s|^/dev/[^:]*:||' |
            sfdisk --quiet --lock --wipe-partitions always "/dev/$target"
        udevadm settle
        for array in $degraded; do
            member=$(members "$array" | head -n 1)
            [ "$(disk_of "$member")" = "$source" ] || continue
            case $target in *[0-9]) separator=p ;; *) separator= ;; esac
            mdadm "/dev/$array" --add "/dev/$target$separator$(cat "/sys/class/block/$member/partition")"
        done
    done
    echo "waiting until all mirrors are complete; the copy continues if you interrupt this"
    loaders 2>/dev/null || true
    mdadm --wait $(printf '/dev/%s ' $arrays) || true
    loaders
    for array in $arrays; do
        [ "$(cat "/sys/block/$array/md/degraded")" = 0 ] || die "/dev/$array still lacks a disk; see above, and dmesg"
    done
    [ ! -d /sys/firmware/efi ] || replace_entries $(system_disks) ||
        die "the mirrors are complete, but the firmware accepts no boot entry. Put the new disk into its boot order"
}

case ${1:-} in
rebuild) rebuild "${2:-}" ;;
loaders) loaders ;;
loaders-if-changed)
    # dpkg calls it after each step, also while packages are only unpacked.
    if ! versions | grep -qv '^.i ' && ! versions | cmp -s - "$stamp"; then
        "$0" loaders || echo "metalswarm-disks: the old boot loaders stay; run: metalswarm-disks loaders" >&2
    fi
    ;;
*) sed -n '2,4s/^# //p' "$0" ;;
esac
