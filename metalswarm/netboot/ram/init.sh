#!/bin/busybox sh
# First process of the RAM system. It asks the boot service for this machine's task and carries the task out.
# The program that armed the task has left a secret in the BMC's mailbox. Only this machine can read it from inside.
# So both sides prove themselves with it, and nothing secret crosses the network.
# Without a network boot, an appended archive has the settings in /task.
# shellcheck shell=sh disable=SC1091,SC2154 # the settings come with the task
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
/bin/busybox mkdir -p /proc /sys /dev /run /tmp
/bin/busybox mount -t proc proc /proc
/bin/busybox mount -t sysfs sys /sys
/bin/busybox mount -t devtmpfs dev /dev
/bin/busybox --install -s /bin 2>/dev/null
mount -t tmpfs -o size=95% run /run
# Without a serial port, each write to the kernel's console fails, and with it the program that writes.
for console in /dev/console /dev/tty0 /dev/null; do ! echo >"$console" || break; done
exec </dev/null >"$console" 2>&1

url='' mac='' ip='' mask='' gateway='' secret='' nonce=''
# shellcheck disable=SC2013 # words, not lines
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

send_report() { # EVENT TEXT
    proof=$(printf '%s %s' "$1" "$2" | sign)
    wget -q -O /dev/null --post-data "$2" "$url/report?mac=$mac&nonce=$nonce&event=$1&proof=$proof"
}

report() { # EVENT TEXT [TRIES]: one line of the machine's log
    echo "metalswarm: $1 $2" >"$console"
    for _ in $(seq "${3:-1}"); do
        send_report "$1" "$2" && return
        sleep 5
    done
}
# How often the end is reported: the boot service may be away for five minutes.
END=60

fail() { # REASON
    report failed "$1" $END
    reboot -f
}

before_writing() { :; } # see over_ssh.sh

find_card() { # MAC: name its network card
    for path in /sys/class/net/*; do
        if [ "$(cat "$path/address" 2>/dev/null)" = "$1" ]; then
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

give_up() { # REASON: before anybody can be told
    echo "metalswarm: $1" >"$console"
    sleep 30
    reboot -f
}

load_drivers() {
    # The kernel then tells which firmware the drivers load.
    echo 'module firmware_class +p' >/proc/dynamic_debug/control
    # Small PCs have their system on eMMC. The SD card of a server with a BMC must not count as one of its disks.
    mkdir -p /etc/modprobe.d
    [ -e /task/sshd_config ] || echo 'blacklist mmc_block' >/etc/modprobe.d/cards.conf
    /usr/lib/systemd/systemd-udevd --daemon
    udevadm trigger --type=subsystems --action=add
    udevadm trigger --type=devices --action=add
    # A disk that comes late could be the one to keep.
    until udevadm settle --timeout=60; do
        echo "metalswarm: waits for drivers" >"$console"
    done
}

start_booted_card() {
    card=$(find_card "$mac")
    [ "$card" ] || give_up "the RAM system has no driver for the network card $mac"
    ip link set "$card" up
    if [ -z "$mask" ]; then # behind a router, with a boot loader that does not tell
        # shellcheck disable=SC2016 # for the script that it writes
        printf '#!/bin/sh\n[ "$1" != bound ] || echo "ip=$ip mask=$subnet gateway=${router%%%% *}" >/run/lease\n' >/run/bound
        chmod 755 /run/bound
        udhcpc -i "$card" -f -q -n -C -t 20 -s /run/bound && . /run/lease
    fi
    ip address add "$ip/$mask" dev "$card"
    case $gateway in '' | 0.0.0.0) ;; *) ip route add default via "$gateway" ;; esac
}

new_nonce() { nonce=$(cat /proc/sys/kernel/random/uuid); }

ask_again() { # REASON: the task needs more cards. They tell their speed only when they are on and have their link.
    [ "$round" -lt 12 ] || fail "$1"
    echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore
    for path in /sys/class/net/*; do ip link set "${path##*/}" up; done
    sleep 5
    again=yes
}

run_task() {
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
}

load_drivers
[ ! -d /sys/firmware/efi ] || { modprobe -q efivarfs; mount -t efivarfs efivarfs /sys/firmware/efi/efivars; }
ip link set lo up
new_nonce
. /steps/link.sh
[ ! -e /task/settings ] || . /task/settings
if [ -e /task/sshd_config ]; then
    . /steps/over_ssh.sh
    mac=$macs
    # A USB card can appear after udev has settled.
    for _ in $(seq 30); do [ "$(find_card "$mac")" ] || sleep 1; done
    start_link || give_up "cannot give $address to the network card $mac"
    start_sshd || give_up "sshd does not start: $(cat /run/sshd.log)"
    announce_address &
    echo "metalswarm: waits for an SSH login at $address"
    serve_tasks
    sleep 3 # for the answer to the workstation's last command
elif [ -e /task/settings ]; then
    find_link || give_up "none of the network cards $macs reaches $url"
    run_task
else
    start_booted_card
    secret=$(read_secret)
    run_task
fi
reboot -f
