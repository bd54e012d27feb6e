# Start of each script that changes a temporary key.
# shellcheck shell=sh

. ./lock_keys.sh
. ./key_files.sh

umask 077
folder_of() { echo "/run/$1" | tr ' ' /; }
# shellcheck disable=SC2164 # it runs with -e
enter() { mkdir -p "$(folder_of "$1")"; cd "$(folder_of "$1")"; touch -d "+$2 seconds" key-expires; }
