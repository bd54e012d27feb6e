# Prints the serial number, network cards and disks. The RAM system runs it too, with BusyBox.
# One `key=value` in each line; keys may repeat. Containers and some boards have no firmware values.
# shellcheck shell=sh disable=SC2015 # `continue` is meant for each test that fails

say() { printf '%s=%s\n' "$1" "$2"; }
first() {
  line=
  if [ -r "$1" ]; then IFS= read -r line <"$1" || true; fi 2>/dev/null
  printf '%s\n' "$line"
}
say serial "$(first /sys/class/dmi/id/product_serial)"
say uuid "$(first /sys/class/dmi/id/product_uuid)"
for path in /sys/class/net/*; do
  [ -e "$path/address" ] || continue
  name=${path##*/}
  [ "$name" != lo ] || continue
  mac=$(first "$path/bonding_slave/perm_hwaddr")
  mac=${mac:-$(first "$path/address")}
  say mac "$name $mac"
  # The BMC's USB link has the same MAC in many servers.
  driver=$(readlink -- "$path/device/driver" 2>/dev/null || true)
  case "${driver##*/}" in cdc_ether|cdc_eem|cdc_ncm|cdc_subset|rndis_host) say usb_link "$mac" ;; esac
  kind=virtual
  [ ! -e "$path/bridge" ] || kind=bridge
  [ ! -e "$path/device" ] || kind=card
  say nic "$name|$kind|$(first "$path/speed")|$mac"
done
for path in /sys/block/*; do
  name=${path##*/}
  case "$name" in loop*|ram*|zram*|dm-*|md*|sr*|fd*|nbd*|rbd*|drbd*) continue ;; esac
  # Disks behind Fibre Channel, iSCSI and NVMe over a network belong to a storage system.
  case "$(readlink -f -- "$path")" in */rport-*|*/session[0-9]*|*/nvme-fabrics/*) continue ;; esac
  [ -e "$path/size" ] && [ "$(first "$path/removable")" != 1 ] && [ "$(first "$path/hidden")" != 1 ] || continue
  say disk "$name|$(first "$path/size")|$(first "$path/queue/rotational")|$(first "$path/device/model")"
done
for path in /dev/disk/by-id/*; do
  target=$(readlink -- "$path" 2>/dev/null) || continue
  say disk_id "${target##*/} ${path##*/}"
done
