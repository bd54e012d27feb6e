# Gives dnsmasq the known machines. Runs in the directory of the boot service.
# One file for all machines: with a folder of files, dnsmasq 2.90 crashes when one is removed.
# shellcheck shell=sh

exec 9>lock
flock 9
# dnsmasq lends no address that a line names, and no machine has these identifiers.
cat machines/* 2>/dev/null | awk -F, '
    { print; lent[$NF] }
    END { while ((getline address <"reserved") > 0) if (!(address in lent)) print "id:metalswarm-" address "," address }
' >known.new
if cmp -s known.new known; then rm known.new; exit; fi
mv known.new known
# One that does not run reads the file when it starts. Another program may have its number by now.
pid=$(cat dnsmasq.pid 2>/dev/null) || exit 0
[ "$(cat "/proc/$pid/comm" 2>/dev/null)" != dnsmasq ] || kill -HUP "$pid"
