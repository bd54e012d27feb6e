# keep a one-off container alive
# shellcheck shell=bash
# Only built-in commands, because the image may have no programs. Standard input is open and stays empty.
stopped=
trap 'stopped=yes' TERM
until [ -n "$stopped" ]; do read -r -t 1 _; done
# The end of this process kills all others, so they get the service's grace period first.
kill -TERM -1 2>/dev/null
while kill -0 -1 2>/dev/null; do read -r -t 0.2 _; done
exit 0
