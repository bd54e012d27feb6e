# Starts the installer of a distribution, which reports its end itself. Runs in the RAM system after the variables of
# this machine: source folder kernel initrd arguments wipe
# shellcheck shell=sh disable=SC2154 # the variables of the machine

fetch "$folder/kernel" "$kernel" /run/kernel
fetch "$folder/initrd" "$initrd" /run/initrd
load() { kexec "$@" --load /run/kernel --initrd=/run/initrd --command-line="$arguments" 2>/run/error; }
# With Secure Boot, only the second way is allowed, and only for a kernel that the boot host's distribution has signed.
load || load --kexec-file-syscall ||
    fail "cannot start the installer: $(cat /run/error); the disks were not changed. Next: if Secure Boot is on, switch it off"
# shellcheck disable=SC2086 # a list of disks
erase_disks $wipe
report installing "with the answer file"
ip link set "$card" down
kexec --exec
