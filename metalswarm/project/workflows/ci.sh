#!/bin/sh
# Runs `metalswarm ci` with the packages of requirements.txt, for the workflows in .github and any other CI.
# The packages stay on the runner: .venv becomes a link to them.
set -eu
cd "$(dirname "$0")/.."
# Python replaces the ~, also without HOME.
# shellcheck disable=SC2088
environment=$(python3 -c '
import hashlib, os, re, sys

def read(path):
    text = open(path).read()
    others = re.findall(r"(?m)^\s*(?:-[rc]|--requirement|--constraint)[ =]*([^\s#]+)", text)
    return text + "".join(read(os.path.join(os.path.dirname(path), other)) for other in others)

made_from = repr((sys.version, sys.executable, read("requirements.txt")))
name = hashlib.sha256(made_from.encode()).hexdigest()[:16]
print(os.path.abspath(os.path.expanduser(sys.argv[1])), name, sep="/python-")
' "${METALSWARM_CACHE:-${XDG_CACHE_HOME:-~/.cache}/metalswarm}")
mkdir -p "$environment"
# Another job may make the same one.
(
    # The lock lasts until this subshell closes the directory. macOS has no command for it.
    python3 -c 'import fcntl; fcntl.flock(9, fcntl.LOCK_EX)'
    if ! [ -e "$environment/complete" ]; then
        python3 -m venv --clear "$environment"
        "$environment/bin/python" -m pip install --quiet --disable-pip-version-check --requirement requirements.txt
        touch "$environment/complete"
    fi
) 9<"$environment"
rm -rf .venv
ln -s "$environment" .venv
. ./.envrc
exec metalswarm ci "$@"
