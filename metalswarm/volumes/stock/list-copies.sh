# list the copies of volumes
#
# Argument: the data directory of the Docker Engine, which need not run.
# A copy is printed as VOLUME/DIRECTORY/filled/MARKER. The last two fields may be empty.
# shellcheck shell=sh

is_anonymous() {
    case $1 in
    *[!0-9a-f]*) return 1 ;;
    *) [ ${#1} = 64 ] ;;
    esac
}

print_copy() {
    marker=
    if [ -f "$1.marker" ]; then
        read -r marker <"$1.marker" || : # it has no line break at its end
    fi
    printf 'copy %s/%s/%s\n' "$1" "$(find "$1/" -mindepth 1 -printf filled -quit)" "$marker"
}

[ ! -e "$1/swarm/docker-state.json" ] || echo "swarm yes"
[ -d "$1/volumes" ] || exit 0
cd -- "$1/volumes" || exit
for directory in */; do
    [ -d "$directory" ] || continue
    name=${directory%/}
    if is_anonymous "$name"; then
        [ -d "$name/_data" ] || echo "taken $name"
        continue
    fi
    if grep -qs '"Mount[A-Za-z]*":"[^"]' "$name/opts.json"; then echo "remote $name"; fi
    [ -d "$name/_data" ] || echo "closed $name"
    for copy in "$name"/*; do
        if [ -d "$copy" ]; then print_copy "$copy"; fi
    done
done
