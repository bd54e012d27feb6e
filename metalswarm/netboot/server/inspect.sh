# Reports the hardware and switches the machine off. Runs in the RAM system, which has read $hardware.
# shellcheck shell=sh disable=SC2154 # the variables of the machine
report inspected "$hardware
cpus=$(nproc)
memory_kib=$(sed -n 's/^MemTotal: *\([0-9]*\) kB$/\1/p' /proc/meminfo)
bmc=$(ipmitool lan print 2>/dev/null | sed -n 's/^IP Address  *: *//p')"
poweroff -f
