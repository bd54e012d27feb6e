# Reports what the hardware needs of a system: the firmware mode, the certificates of Secure Boot, microcode, the sector
# sizes, the drivers of disks and network cards with those of their controllers and buses, and the loaded firmware files.
# Arguments, for tests: another folder than /sys, a file with the kernel's messages, and one like /proc/cpuinfo.
# shellcheck shell=sh
sys=${1:-/sys} cpu=${3:-/proc/cpuinfo}

list_drivers() { # NAME DEVICE: a line for the device and for each one above it, if its driver is a module
    at=$(readlink -f "$2") || return 0
    while [ "${at#"$sys"/devices/}" != "$at" ]; do
        module=$(readlink -f "$at/driver/module") && [ -e "$module/initstate" ] && [ -e "$at/modalias" ] &&
            echo "driver=$1|${module##*/}|$(cat "$at/modalias")"
        at=${at%/*}
    done
}

echo "kernel=$(uname -r)"
if [ -e "$sys/firmware/efi" ]; then echo firmware_mode=uefi; else echo firmware_mode=bios; fi
variables=$sys/firmware/efi/efivars
if [ "$(cat "$variables"/SecureBoot-8be4df61-* 2>/dev/null | od -An -tu1 | awk '{ print $5 }')" = 1 ]; then
    echo "secure_boot=$(cat "$variables"/db-d719b2cb-* | base64 | tr -d '\n')"
fi
grep -qw avx2 "$cpu" || echo cpu_lacks=avx2
grep -qw hypervisor "$cpu" || sed -n 's/^vendor_id.*: /microcode=/p' "$cpu" | sort -u
for path in "$sys"/class/net/*; do
    [ ! -e "$path/flags" ] || [ $(($(cat "$path/flags") & 1)) = 1 ] || echo "off=${path##*/}"
    [ ! -e "$path/device" ] || list_drivers "${path##*/}" "$path/device"
done
for path in "$sys"/block/*; do
    name=${path##*/}
    [ ! -e "$path/queue/logical_block_size" ] || echo "sector=$name|$(cat "$path/queue/logical_block_size")"
    # A disk with several paths is attached to none of its controllers.
    controller=$sys/class/nvme/${name%n*}
    [ ! -e "$controller" ] || list_drivers "$name" "$controller/device"
    [ -e "$controller" ] || [ ! -e "$path/device" ] || list_drivers "$name" "$path/device"
done
# Debian's kernels write "direct-loading firmware NAME", others only the name. For a compressed file, as on Ubuntu, it
# is "f/w decompressing NAME". The line begins with the driver's name.
{ if [ "${2:-}" ]; then cat "$2"; else dmesg; fi; } |
    sed 's|f/w decompressing |direct-loading |' |
    sed -n 's/^\(\[[^]]*\] \)\{0,1\}\([^ ]*\).* direct-loading \(firmware \)\{0,1\}\([^ ]*\).*$/\2 \4/p' |
    while read -r driver file; do
        echo "firmware=$file"
        echo "loaded=$driver|$file"
    done | sort -u
