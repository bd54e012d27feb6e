# Reports the SSH host key of a system that an installer has made. Runs in the new system after `url`.
# shellcheck shell=sh disable=SC2154 # `url`
ssh-keygen -A
# base64 may have a plus sign, which means a space in a URL.
key=$(cut -d ' ' -f 1,2 /etc/ssh/ssh_host_ed25519_key.pub | sed 's/+/%2B/g; s/ /+/')
curl -fsS -o /dev/null "$url?key=$key" || wget -q -O /dev/null "$url?key=$key"
