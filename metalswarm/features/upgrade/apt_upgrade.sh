# Installs the downloaded upgrade, and removes old kernels.
# shellcheck shell=sh disable=SC2086 # variables hold several arguments

. ./apt.sh

remove_old_kernels() { old=$(old_kernels); [ -z "$old" ] || get purge $old; }
# This fails while a dependency or space in /boot is missing. The next steps supply both, and configure again.
dpkg --configure -a --force-confdef --force-confold || true
remove_old_kernels
get $upgrade
if can_add_helper; then get $helper; fi
remove_old_kernels # the new kernel has made another one old
rm -r "$archives"
