#!/bin/sh
# chassis.sh DIR get|set NAME [VALUE] [NAME VALUE]...
#
# Power switch of a machine. ipmi_sim calls it for every status and every command, and serves nobody until it ends.
# So a status starts no further process, and a power-on leaves the machine running in the background.
#
#   DIR/power      "pid start-time" of the process that is the machine's power: the machine is on while this one lives
#   DIR/leader     pid of its first child; killing it ends all processes of the machine, then the power
#   DIR/mainboard  program that runs the machine
#   DIR/disconnect program that takes the machine off the switch until its next start
set -u
dir=$1 verb=$2
shift 2

start_time() { # PID
    read -r stat <"/proc/$1/stat" 2>/dev/null || return 1
    set -- ${stat##*) }
    [ "$1" != Z ] || return 1
    shift 19
    started=$1
}

is_on() {
    { read -r pid since <"$dir/power"; } 2>/dev/null || return 1
    start_time "$pid" 2>/dev/null && [ "$started" = "$since" ]
}

power_on() {
    is_on && return 0
    rm -f "$dir/leader"
    # The machine must not keep ipmi_sim's sockets open, nor the pipe that ipmi_sim reads to its end.
    (
        exec </dev/null >>"$dir/mainboard.log" 2>&1 3>&- 4>&- 5>&- 6>&- 7>&- 8>&- 9>&-
        exec setsid "$dir/mainboard"
    ) &
    start_time $! && echo "$! $started" >"$dir/power"
}

to_leader() { # SIGNAL
    { read -r leader <"$dir/leader"; } 2>/dev/null && kill -s "$1" "$leader" 2>/dev/null
}

power_off() {
    is_on || return 0
    "$dir/disconnect"
    # Without a leader the machine is just starting; the kernel ends it with its first process.
    to_leader KILL || kill -s KILL "$pid"
}

while [ $# -gt 0 ]; do
    case $verb.$1 in
    get.power) if is_on; then echo power:1; else echo power:0; fi ;;
    get.boot) echo boot:default ;;
    get.*) exit 1 ;;
    set.power) if [ "$2" = 1 ]; then power_on; else power_off; fi || exit 1; shift ;;
    set.reset) is_on && { "$dir/disconnect"; to_leader HUP; }; shift ;;
    set.shutdown) is_on && to_leader TERM; shift ;;
    set.boot | set.identify) shift ;;
    *) exit 1 ;;
    esac
    shift
done
exit 0
