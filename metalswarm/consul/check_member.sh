#!/bin/sh
# shellcheck disable=SC2043 # the placeholder becomes a list
for server in @SERVERS@; do
  case $(curl --silent --show-error --globoff --noproxy '*' --max-time 2 --cacert @TLS_FOLDER@/ca.pem \
    --header @@TOKEN_HEADER@ "https://$server/v1/acl/token/self?consistent") in
  *'"AccessorID"'*) exit 0 ;;
  *'@UNKNOWN_TOKEN@'*)
    echo "Consul is not started: $server reports that this host was removed from its cluster"
    exec systemctl stop --no-block @UNIT@ ;;
  esac
done
echo "no other Consul server has answered; starting the agent"
