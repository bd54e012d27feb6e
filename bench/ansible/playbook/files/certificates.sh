#!/bin/sh
# certificates.sh FOLDER NAME=ADDRESS...
# Make the cluster's CA and gossip key, and a certificate for each host, unless they exist. Name what was made.
set -eu
umask 077
cd "$1"
shift

make_key() { openssl ecparam -name prime256v1 -genkey -noout -out "$1"; }

if [ ! -e gossip.key ]; then
    openssl rand -base64 32 >gossip.key
    make_key ca.key
    openssl req -x509 -new -key ca.key -subj /CN=cluster-ca -addext keyUsage=critical,keyCertSign -days 3650 -out ca.pem
    echo ca
fi
for host in "$@"; do
    name=${host%%=*} address=${host#*=}
    [ ! -e "$name.pem" ] || continue
    make_key "$name.key"
    names="DNS:$name,DNS:localhost,DNS:server.dc1.consul,IP:$address,IP:127.0.0.1"
    printf 'subjectAltName=%s\nextendedKeyUsage=serverAuth,clientAuth\n' "$names" >extensions
    openssl req -new -key "$name.key" -subj "/CN=$name" |
        openssl x509 -req -CA ca.pem -CAkey ca.key -CAcreateserial -days 825 -extfile extensions -out "$name.crt" 2>/dev/null
    cat "$name.crt" "$name.key" >"$name.pem"
    echo "$name"
done
