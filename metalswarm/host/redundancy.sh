# Prints the RAID arrays and the members of bonds. Needs the functions of hardware.sh.
# The kernel notices a missing disk only when it writes there, so members are also compared with the disks that exist.
# shellcheck shell=sh

for path in /sys/block/md*/md; do
  [ -e "$path/degraded" ] || continue
  name=${path%/md} ours=no missing=$(first "$path/degraded")
  for member in "$path"/dev-*; do
    [ "$missing" != 0 ] || [ -e "/sys/class/block/${member##*/dev-}" ] || missing=1
  done
  [ ! -x /usr/local/sbin/metalswarm-disks ] || ours=yes
  mount=$(findmnt --noheadings --first-only --output TARGET "/dev/${name##*/}" || true)
  say array "${name##*/}|$(first "$path/raid_disks")|$missing|$(first "$path/sync_action")|$ours|$mount"
done
for path in /sys/class/net/*/bonding_slave; do
  [ -e "$path" ] || continue
  card=${path%/*}
  bond=$(readlink -f "$card/master") state=$(first "$path/mii_status")
  group=$(first "$path/ad_aggregator_id" | tr -cd 0-9)
  [ "$state" != up ] || [ "$group" = "$(first "$bond/bonding/ad_aggregator")" ] || state=apart
  say bond_member "${bond##*/}|${card##*/}|$state"
done
