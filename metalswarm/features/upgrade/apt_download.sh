# Downloads an upgrade, and prints its packages and the free space.
# shellcheck shell=sh disable=SC2086 # variables hold several arguments

. ./apt.sh

get -o APT::Update::Error-Mode=any update >/dev/null
# apt refuses to take its lock after dpkg was interrupted. The repair restarts services, so it waits for the drain.
[ -z "$(ls /var/lib/dpkg/updates)" ] || upgrade="$upgrade -o Debug::NoLocking=1"
get --download-only $upgrade
if can_add_helper; then get --download-only -o Debug::NoLocking=1 $helper; fi
simulate $upgrade | sed -En 's/^(Inst|Conf) ([^ ]+).*/changes=\2/p'
old_kernels | sed 's/^/old=/'
for path in /usr /boot; do
  [ ! -d $path ] || echo "free=$path $(df --block-size=1 --output=avail,target $path | tail -n 1)"
done
[ ! -d /boot ] || find /boot -maxdepth 1 -type f -printf 'file=%s %f\n'
