#!/bin/sh
# Restores this host's entry in the swarm's node list in Consul.
set -eu
api=https://localhost:@HTTPS_PORT@/v1
key=@KEY@
call() {
  curl --silent --show-error --max-time 8 --cacert @TLS_FOLDER@/ca.pem --header @@TOKEN_HEADER@ "$@"
}

# Consul removes a service after a long failure. Register it again when the swarm port is open.
if [ "$(call --output /dev/null --write-out '%{http_code}' "$api/agent/service/@SERVICE@")" = 404 ] &&
   grep -qi ':@GOSSIP_PORT_HEX@ [0-9A-F]*:0000 0A ' /proc/net/tcp /proc/net/tcp6; then
  call --fail --request PUT --data @@SERVICE_BODY@ "$api/agent/service/register"
fi

case $(call "$api/kv/$key") in
*'"Session":"'*) exit 0 ;;
esac
session=$(call --request PUT --data '@SESSION@' "$api/session/create" | sed -n 's/.*"ID":"\([0-9a-f-]*\)".*/\1/p')
[ -n "$session" ] || { echo "Consul created no session" >&2; exit 1; }
if [ "$(call --request PUT --data '@ENTRY@' "$api/kv/$key?acquire=$session")" != true ]; then
  call --output /dev/null --request PUT "$api/session/destroy/$session"
  echo "Consul refused the entry" >&2
  exit 1
fi
