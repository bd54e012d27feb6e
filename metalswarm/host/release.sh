# Prints the release of the operating system. Needs the function `say`.
# shellcheck shell=sh disable=SC1090 # os-release is a file of the host

release=/etc/os-release
[ -r "$release" ] || release=/usr/lib/os-release
say os_id "$(. "$release"; printf %s "${ID:-}")"
say os_like "$(. "$release"; printf %s "${ID_LIKE:-}")"
say os_version "$(. "$release"; printf %s "${VERSION_ID:-}")"
