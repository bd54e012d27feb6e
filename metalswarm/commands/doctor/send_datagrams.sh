# Sends datagrams through the overlay network.
# Arguments: namespace, address, and payload sizes. Prints the sizes that arrive, up to the first one that does not. The
# other end refuses each datagram, which proves its arrival without a program there.
# shellcheck shell=sh

# shellcheck disable=SC2016 # bash expands it
send='
  exec 3<>"/dev/udp/$0/9"
  for attempt in 1 2 3 4 5 6 7 8; do
    said=$({ dd if=/dev/zero bs="$1" count=1 status=none >&3 && read -r -t 1 -n 1 -u 3; } 2>&1)
    case $said in *refused*) exit 0 ;; esac
  done
  exit 1'
sandbox=$1 address=$2
shift 2
for size; do
  nsenter --net="$sandbox" bash -c "$send" "$address" "$size" || exit 0
  echo "$size"
done
