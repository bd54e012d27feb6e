# read the versions of programs and the properties of Docker Engine
# shellcheck shell=sh
for program in date sudo dockerd; do
    if command -v $program >/dev/null; then
        $program --version 2>&1 | sed -n '1{s/^date (\(.*\))/\1/; s/ version//; s/,.*//; s/^/program /p}'
    fi
done
# A request to the socket would start a stopped engine.
systemctl -q is-active docker.service 2>/dev/null || exit 0
driver=$(timeout 10 docker --host unix:///var/run/docker.sock info --format '{{json .DriverStatus}}') || driver=silent
printf 'driver_status %s\n' "$driver"
if systemctl -q is-active containerd.service && ! grep -qs '"nofile"' /etc/docker/daemon.json; then
    systemctl show --property=LimitNOFILESoft --value containerd.service | sed -n 's/^[0-9]/open_files &/p'
fi
