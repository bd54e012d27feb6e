# Prepares a host's private key and certificate request.
# Arguments: folder, owner, whether to make a key and a request. Prints the request. The key gets its final name when
# complete. A killed run leaves a file that the next run overwrites.
# shellcheck shell=sh

key=$1/key.pem owner=$2
# shellcheck disable=SC2174 # the mode is only for the last directory
mkdir -p -m 0750 -- "$1"
if [ "$3" = yes ]; then
  (
    umask 077
    openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$key.new"
    sync -- "$key.new"
    mv -f -- "$key.new" "$key"
  )
fi
own() { [ "$(stat -c '%a %U:%G' -- "$1")" = "$2 $owner" ] || { chown "$owner" "$1"; chmod "$2" "$1"; }; }
own "$1" 750
own "$key" 600
sync -- "$key" "$1"
[ "$4" = yes ] || exit 0
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
printf '[req]\nprompt=no\ndistinguished_name=dn\n[dn]\nCN=request\n' > "$dir/config"
openssl req -new -config "$dir/config" -key "$key"
