# Connects to ports of another host, and prints the answer of each.
# Arguments: seconds, then `protocol/address/port`. A closed port without a firewall refuses at once. UDP does so in an
# ICMP message, and Linux sends only one of these a second after the first ones. Only a read without any answer is
# repeated.
# shellcheck shell=sh

seconds=$1
shift
# shellcheck disable=SC2016 # bash expands it
probe='
  IFS=/ read -r protocol address port <<<"$0"
  exec 3<>"/dev/$protocol/$address/$port" || exit 1
  [ "$protocol" = udp ] || exit 0
  while true; do
    printf x >&3 || exit 1
    read -r -t 1 -n 1 -u 3 && exit 0
    [ $? -gt 128 ] || exit 1
  done'
for target; do
  (
    said=$(timeout "$seconds" bash -c "$probe" "$target" 2>&1) && rc=0 || rc=$?
    case "$rc $said" in
      0*) answer=open ;;
      *refused*) answer=refused ;;
      *"No route"* | *"ermission denied"* | *"not permitted"*) answer=rejected ;;
      124*) answer=silent ;;
      *) answer=unknown ;;
    esac
    echo "${target##*/}/${target%%/*} $answer"
  ) &
done
wait
