# Functions of the scripts that the RAM system runs after the variables of a machine.
# shellcheck shell=sh disable=SC2154 # the variables of the machine

fetch() { # FILE DIGEST TARGET: into memory, and checked; the disks are not changed yet
    report fetching "$source"
    tries=$END
    # A boot service that runs as long as an update may be away. An answer like 404 is final.
    until wget -q -O "$3" "${image_url:-$url}/images/$1" 2>/run/error; do
        tries=$((tries - 1))
        if [ "$tries" = 0 ] || grep -q 'HTTP/' /run/error; then
            fail "cannot fetch $source ($(tail -n 1 /run/error)); the disks were not changed"
        fi
        sleep 5
    done
    found=$(openssl dgst -sha512 -r "$3" | cut -c 1-128)
    [ "$found" = "$2" ] || fail "$source has a wrong digest; the disks were not changed"
}

wait_for_block() { # DEVICE
    for _ in $(seq 100); do
        [ -b "$1" ] && return
        sleep 0.1
    done
    fail "no device $1"
}

count_marks() { # DISK: bytes that no erased disk has, in 64 samples spread over it
    blockdev --flushbufs "$1"
    step=$(($(cat "/sys/class/block/${1##*/}/size") / 64))
    for at in $(seq 0 63); do
        dd if="$1" bs=512 count=8 skip=$((at * step)) 2>/dev/null
    done >/run/samples
    if [ "$(wc -c </run/samples)" = 262144 ]; then tr -d '\000\377' </run/samples | wc -c; else echo unreadable; fi
}

refuse_data() {
    for each in $data; do
        case " $wipe " in *" $each "*) continue ;; esac
        if [ "$(wipefs --noheadings "$each" 2>&1)" ] || [ "$(count_marks "$each")" != 0 ]; then
            fail "$each, the disk for Docker, holds data; nothing was changed. Next: to erase it, name it in \`wipe\`"
        fi
    done
}

write_zeroes() { # DISK: with a report every two minutes, so that nobody takes the machine for a dead one
    dd if=/dev/zero of="$1" bs=4M 2>/run/error &
    tick=0
    while at=$(sed -n 's/^pos:[^0-9]*//p' "/proc/$!/fdinfo/1" 2>/dev/null) && [ "$at" ]; do
        tick=$((tick + 1))
        [ $((tick % 120)) != 0 ] || report erasing "$1 with zeroes, $((at / 1000000000)) GB are done"
        sleep 1
    done
    wait
    sync
}

formats_alone() { # NAMESPACE: with bit 0 or 1 of its FNA, a controller formats or erases all its namespaces at once
    attributes=$(nvme id-ctrl "$1" 2>/dev/null | sed -n 's/^fna *: *//p')
    [ $((${attributes:-3} & 3)) != 0 ] || return 0
    # Only controllers that manage namespaces can list the detached ones.
    [ "$({ nvme list-ns --all "$1" || nvme list-ns "$1"; } 2>/dev/null | grep -c ':0x')" = 1 ]
}

erase() { # DISK: by the way that fits it; believed only after a look at what is left
    way=zeroes
    case $1 in
    /dev/nvme*)
        # 2 deletes the key of an encrypted disk, 1 erases the data. 0 need not erase anything.
        for mode in 2 1; do
            formats_alone "$1" || break
            nvme format "$1" --ses=$mode --force >/run/error 2>&1 && way="nvme format --ses=$mode" && break
        done
        ;;
    esac
    [ "$way" != zeroes ] || ! blkdiscard "$1" 2>/run/error || way=blkdiscard
    if [ "$way" = zeroes ] || [ "$(count_marks "$1")" != 0 ]; then
        report erasing "$1 with zeroes, which takes hours on a large disk"
        write_zeroes "$1"
        way=zeroes
    fi
    left=$(count_marks "$1")
    [ "$left" = 0 ] || fail "$1 may still hold data after $way; bytes in the samples: $left"
    report erased "$1 by $way"
}

erase_disks() { # DISK...
    for target in "$@"; do
        erase "$target"
    done
}
