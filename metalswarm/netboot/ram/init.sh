#!/bin/busybox sh
# First process of the RAM system. It asks the boot service for this machine's task and carries the task out.
# The program that armed the task has left a secret in the BMC's mailbox. Only this machine can read it from inside.
# So both sides prove themselves with it, and nothing secret crosses the network.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
/bin/busybox mkdir -p /proc /sys /dev /run /tmp
/bin/busybox mount -t proc proc /proc
/bin/busybox mount -t sysfs sys /sys
/bin/busybox mount -t devtmpfs dev /dev
/bin/busybox --install -s /bin 2>/dev/null
mount -t tmpfs -o size=95% run /run
# Without a serial port, each write to the kernel's console fails, and with it the program that writes.
for console in /dev/console /dev/tty0 /dev/null; do ! echo >$console || break; done
exec </dev/null >$console 2>&1

url='' mac='' ip='' mask='' gateway='' secret='' nonce=''
for word in $(cat /proc/cmdline); do
    case $word in
    metalswarm.url=*) url=${word#*=} ;;
    metalswarm.mac=*) mac=${word#*=} ;;
    metalswarm.ip=*) ip=${word#*=} ;;
    metalswarm.mask=*) mask=${word#*=} ;;
    metalswarm.gateway=*) gateway=${word#*=} ;;
    esac
done

sign() { # sign standard input with the secret of the BMC
    [ -z "$secret" ] || openssl dgst -sha256 -mac HMAC -macopt "hexkey:$secret" -r | cut -c 1-64
}

report() { # EVENT TEXT [TRIES]: one line of the machine's log
    echo "metalswarm: $1 $2" >$console
    proof=$(printf '%s %s' "$1" "$2" | sign)
    for _ in $(seq "${3:-1}"); do
        wget -q -O /dev/null --post-data "$2" "$url/report?mac=$mac&nonce=$nonce&event=$1&proof=$proof" && return
        sleep 5
    done
}
# How often the end is reported: the boot service may be away for five minutes.
END=60

fail() { # REASON
    report failed "$1" $END
    reboot -f
}

find_card() { # name the network card that booted; its drivers may still be loading
    for path in /sys/class/net/*; do
        if [ "$(cat "$path/address" 2>/dev/null)" = "$mac" ]; then
            echo "${path##*/}"
            return
        fi
    done
}

read_secret() { # boot initiator mailbox, block 1; see metalswarm/bmc/ipmi/mailbox.py
    modprobe -qa ipmi_si ipmi_devintf
    for _ in $(seq 60); do
        block=$(ipmitool raw 0x00 0x09 0x07 0x01 0x00 2>/run/ipmi | tr -d ' \n')
        case $block in
        010701"$MARK"*)
            echo "${block#010701}"
            return
            ;;
        010701*) return ;; # something else is in the mailbox
        esac
        ! grep -q 'rsp=0x' /run/ipmi || return # the BMC has none
        sleep 0.5
    done
}
MARK=4d535731

# The kernel then tells which firmware the drivers load.
echo 'module firmware_class +p' >/proc/dynamic_debug/control
/usr/lib/systemd/systemd-udevd --daemon
udevadm trigger --type=subsystems --action=add
udevadm trigger --type=devices --action=add
# A disk that comes late could be the one to keep.
until udevadm settle --timeout=60; do
    echo "metalswarm: waits for drivers" >$console
done
card=$(find_card)
if [ -z "$card" ]; then
    echo "metalswarm: the RAM system has no driver for the network card $mac" >$console
    sleep 30
    reboot -f
fi
ip link set lo up
ip link set "$card" up
if [ -z "$mask" ]; then # behind a router, with a boot loader that does not tell
    printf '#!/bin/sh\n[ "$1" != bound ] || echo "ip=$ip mask=$subnet gateway=${router%%%% *}" >/run/lease\n' >/run/bound
    chmod 755 /run/bound
    udhcpc -i "$card" -f -q -n -C -t 20 -s /run/bound && . /run/lease
fi
ip address add "$ip/$mask" dev "$card"
case $gateway in '' | 0.0.0.0) ;; *) ip route add default via "$gateway" ;; esac

secret=$(read_secret)
nonce=$(cat /proc/sys/kernel/random/uuid)

ask_again() { # REASON: the task needs more cards. They tell their speed only when they are on and have their link.
    [ "$round" -lt 12 ] || fail "$1"
    echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore
    for path in /sys/class/net/*; do ip link set "${path##*/}" up; done
    sleep 5
    again=yes
}

again=yes round=0
while [ "$again" ]; do
    again='' round=$((round + 1))
    hardware=$(sh /hardware.sh; sh /drivers.sh)
    # A switch port may need half a minute until it forwards packets.
    for _ in $(seq 60); do
        wget -q -O /run/answer --post-data "$hardware" \
            "$url/start?mac=$mac&nonce=$nonce&proof=$(printf 'start %s' "$nonce" | sign)" && break
        sleep 1
    done
    # The first line proves the rest.
    tail -n +2 /run/answer >/run/task
    if [ "$secret" ] && [ "$(head -n 1 /run/answer)" != "$({ echo "$nonce"; cat /run/task; } | sign)" ]; then
        fail "the task is not from the program that armed it; nothing was changed"
    fi
    . /run/task
done
reboot -f
