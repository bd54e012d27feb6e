#!/bin/sh
# Runs `metalswarm ci` in the environment of this checkout, for any CI (docs/operations/pull-requests.md).
set -eu
cd "$(dirname "$0")/.."
python3 -m tools venv >/dev/null
python3 -m tools pulumi >/dev/null
. ./.envrc
exec metalswarm ci "$@"
