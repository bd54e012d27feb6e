# Prints the last lines of a job, after the earlier ones that may belong to its trace.
# Arguments: invocation ID, number of lines, unit. Standard input: the job's script, which may hold secrets.
# shellcheck shell=sh

invocation=$1 last=$2 unit=$3
# Reading more could take longer than the caller waits.
searched=500000

# Lines that journald reads after the unit's end have no invocation ID, so each start also gets an identifier of its
# own. Jobs of earlier releases have none.
identifier=$(systemctl show --property=SyslogIdentifier --value -- "$unit")
show() {
  journalctl --no-pager --output=cat --lines="$1" \
    _SYSTEMD_INVOCATION_ID="$invocation" + SYSLOG_IDENTIFIER="${identifier:-$invocation}"
}

journalctl --sync
sed 's/^[[:space:]]*//; s/[[:space:]]*$//; /^$/d' | {
  show "$searched" | head -n "-$last" | grep --text --fixed-strings --file=/dev/fd/3 | tail -n "$last"
} 3<&0
show "$last"
