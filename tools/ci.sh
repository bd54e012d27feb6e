#!/bin/sh
# Runs `metalswarm ci` in the environment of this checkout, for any CI (docs/operations/pull-requests.md).
set -eu
cd "$(dirname "$0")/.."
# For the next job, which may have another checkout. Python replaces the ~, also without HOME.
# shellcheck disable=SC2088
export METALSWARM_CACHE="${METALSWARM_CACHE:-${XDG_CACHE_HOME:-~/.cache}/metalswarm}"
python3 -m tools venv >/dev/null
python3 -m tools pulumi >/dev/null
. ./.envrc
exec metalswarm ci "$@"
