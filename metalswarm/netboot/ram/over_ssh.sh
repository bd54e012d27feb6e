# A RAM system that was started by kexec. Runs in init.sh after /task/settings, and replaces some of its functions.
# The workstation logs in, forwards $url to the boot service, and writes a task's secret to /task/secret. It creates
# /task/leave when it has read the result. Once /run/written exists, the old system is lost and this one is the only
# way into the server, so nothing but /task/leave restarts it. The same holds with /task/from_rescue, because the
# operator has stopped the system on the disk.
# shellcheck shell=sh disable=SC2154 # the variables of init.sh

# Seconds in which the workstation must come, and in which it must read a refusal.
FIRST_WAIT=600 LAST_WAIT=120

start_sshd() {
    mkdir -p /run/sshd /dev/pts
    mount -t devpts pts /dev/pts
    cat /task/users >>/etc/passwd
    /usr/sbin/sshd -f /task/sshd_config -E /run/sshd.log
}

has_other_task() { [ -e /task/secret ] && [ "$(cat /task/secret)" != "$secret" ]; }

report() { # EVENT TEXT [TRIES]: the end of a task that has written is repeated until the next update hears it
    echo "metalswarm: $1 $2" >"$console"
    attempts=${3:-1}
    until send_report "$1" "$2"; do
        if [ -e /task/leave ] || has_other_task; then exit 0; fi
        if [ $# = 2 ] || [ ! -e /run/written ]; then attempts=$((attempts - 1)); fi
        [ "$attempts" != 0 ] || return 0
        sleep 5
    done
}

fail() { # REASON
    report failed "$1" "$END"
    exit 0
}

before_writing() { # an update with other settings may have replaced the task while it fetched its image
    ! has_other_task || exit 0
    touch /run/written
}

has_tunnel() { timeout 10 wget -q -O /dev/null "$url/ping" 2>/dev/null; }

release_disks() { # from a task that has failed
    cut -d ' ' -f 2 /proc/mounts | grep -e '^/run/new' -e '^/run/old' -e '^/seed' | sort -r | xargs -r -n 1 umount
    mdadm --stop --scan >/dev/null 2>&1
    rm -f /run/answer /run/image /run/key /run/key.pub /run/layout /run/microcode /run/packages
}

serve_tasks() { # returns when the server may restart
    patience=$FIRST_WAIT
    until [ -e /task/leave ]; do
        if has_other_task && has_tunnel; then
            secret=$(cat /task/secret) patience=$LAST_WAIT
            new_nonce
            release_disks
            (run_task) || (fail "its script ended with status $?")
        fi
        [ -e /run/written ] || [ -e /task/from_rescue ] || patience=$((patience - 1))
        [ "$patience" != 0 ] || return 0
        sleep 1
    done
}

announce_address() { # a router may still have the MAC of the old system's bond
    until [ ! "$gateway" ] || [ -e /task/secret ]; do
        ping -c 1 -W 1 "$gateway" >/dev/null 2>&1
        sleep 5
    done
}
