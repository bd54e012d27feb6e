# Checks the machine and loads the RAM system. Runs in a mount namespace of its own, so its files vanish with it.
# Arguments: `start` or `try`, and the kernel's command line.
# Standard input: a tar archive with tools.tar.gz, checks, kernel and ram.
# Exit status 3: the checks refuse. 4: the running kernel does. The reason is on standard output.
# shellcheck shell=sh

root=/tmp

unpack() { # /run is too small, and forbids programs
    mount -t tmpfs -o mode=700 metalswarm $root
    tar -x -m -f - -C $root
    tar -x -m -z -f $root/tools.tar.gz -C $root
    mkdir $root/dev $root/proc $root/run $root/sys
    for place in dev proc sys; do mount --rbind /$place $root/$place; done
    chroot $root /bin/busybox --install -s /bin
}

inside() { chroot $root /bin/busybox env PATH=/usr/sbin:/usr/bin "$@"; }

load() { # COMMAND LINE: Secure Boot allows only the first system call, and some kernels have only the second
    for call in -s -c; do
        ! inside kexec $call -l /kernel --initrd=/ram --append="$1" 2>&1 || return 0
    done
    echo "lockdown: $(cat /sys/kernel/security/lockdown 2>/dev/null || echo unknown)"
    return 1
}

start() { # in a moment, so that this command can end
    if [ -d /run/systemd/system ]; then
        systemd-run --quiet --on-active=3 --timer-property=AccuracySec=1 \
            systemctl start --no-block --job-mode=replace-irreversibly kexec.target
    else
        inside setsid sh -c 'sleep 3; sync; echo u >/proc/sysrq-trigger; sleep 3; kexec -e' </dev/null >/dev/null 2>&1 &
    fi
}

unpack
inside sh /checks || exit 3
trap 'exit 143' HUP INT TERM
# systemd would start a loaded kernel at the next reboot.
trap 'inside kexec "${call:--s}" -u || true' EXIT
load "$2" || exit 4
if [ "$1" = start ]; then
    start
    trap - EXIT
fi
