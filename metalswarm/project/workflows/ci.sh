#!/bin/sh
# Runs `metalswarm ci` with the packages of requirements.txt, for the workflows in .github and any other CI.
# The packages stay on the runner: .venv becomes a link to them.
set -eu
cd "$(dirname "$0")/.."
# GitHub's own runners have an older python3, and the newer ones in their tool cache.
for python in python3 python3.15 "${RUNNER_TOOL_CACHE:-}"/Python/3.15.*/*/bin/python3 ""; do
    if [ -z "$python" ]; then
        echo "this runner has no Python 3.15 or newer
  next: install it on the runner, so that the job's PATH has it as python3 or python3.15" >&2
        exit 1
    fi
    "$python" -c 'import sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null && break
done
# Python replaces the ~, also without HOME.
# shellcheck disable=SC2088
environment=$("$python" -c '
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
# shellcheck disable=SC2094
(
    # The lock lasts until this subshell closes the directory. macOS has no command for it.
    "$python" -c 'import fcntl; fcntl.flock(9, fcntl.LOCK_EX)'
    if ! [ -e "$environment/complete" ]; then
        "$python" -m venv --clear "$environment"
        "$environment/bin/python" -m pip install --quiet --disable-pip-version-check --requirement requirements.txt
        touch "$environment/complete"
    fi
) 9<"$environment"
rm -rf .venv
ln -s "$environment" .venv
# A runner can be killed together with its disk, which has the journal of the run.
export PULUMI_SKIP_CHECKPOINTS="${PULUMI_SKIP_CHECKPOINTS:-false}"
. ./.envrc
exec metalswarm ci "$@"
