# Prints the engine's default runtime if it creates containers without Metalswarm's wrapper of runc.
# Arguments: the seconds for the engine's first answer, and the exit status without one.
# shellcheck shell=sh

# A request to its socket would start a stopped engine.
systemctl --quiet is-active docker.service || exit 0
engine() { timeout 25 docker --host unix:///var/run/docker.sock "$@"; }
runtime=$(timeout "$1" docker --host unix:///var/run/docker.sock info --format '{{.DefaultRuntime}}') || exit "$2"
[ "$runtime" != runc ] || exit 0

# Some runtimes call runc, such as NVIDIA's. The image is empty, so nothing runs, and only the errors differ.
image=$(tar -cf - -T /dev/null | engine import -)
said=$(engine run --rm --network none "$image" /metalswarm-runtime-probe 2>&1) || true
engine rmi --force "$image" >/dev/null
case $said in
*'the wrapper of runc was called'*) ;;
*) echo "$runtime" ;;
esac
