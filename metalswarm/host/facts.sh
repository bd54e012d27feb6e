# Prints the facts of a host as lines of `key=value`.
# Arguments: directories whose file systems are reported.
# shellcheck shell=sh

. ./hardware.sh

say machine_id "$(first /etc/machine-id)"
say boot_id "$(first /proc/sys/kernel/random/boot_id)"
. ./release.sh
. ./redundancy.sh

say kernel "$(uname -r)"
say arch "$(uname -m)"
say cpus "$(nproc)"
say memory_kib "$(sed -n 's/^MemTotal: *\([0-9]*\) kB$/\1/p' /proc/meminfo)"
memory=/sys/devices/system/memory
blocks=$(cat "$memory"/memory*/online 2>/dev/null | grep -c 1 || true)
[ "$blocks" = 0 ] || say fitted "$blocks $(first "$memory/block_size_bytes")"
# An engine that Metalswarm did not configure has its data folder in its own file.
own=$(sed -n 's/.*"data-root" *: *"\([^"]*\)".*/\1/p' /etc/docker/daemon.json 2>/dev/null || true)
for path in "$@" ${own:+"$own"}; do
  while [ ! -e "$path" ]; do path=$(dirname -- "$path"); done
  [ -w "$path" ] || say read_only "$path"
  say file_system "$(df --block-size=1 --output=avail,iavail,itotal,target -- "$path" | tail -n 1)"
done
if command -v ip >/dev/null 2>&1; then
  ip -o addr show scope global | while read -r _ name _ address _; do say address "$name ${address%%/*}"; done
fi
# A container has no kernel in /boot.
# shellcheck disable=SC2012 # kernels have plain names
newest=$(ls /boot/vmlinuz-* 2>/dev/null | sort -V | tail -n 1)
if [ -n "$newest" ] && [ "${newest#*-}" != "$(uname -r)" ]; then say reboot "kernel ${newest#*-} is installed"
elif [ -s /run/metalswarm-kernel ] && ! sha256sum --check --status /run/metalswarm-kernel; then
  say reboot "a new build of its kernel is installed"
elif [ -e /run/reboot-required ]; then say reboot "a package asks for it"
elif grep -qs '\.so.* (deleted)$' /proc/1/maps; then say reboot "system libraries were replaced"
fi
say clock "$(date +%s.%N)"
