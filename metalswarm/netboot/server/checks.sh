# The refusals of install.sh and layout.sh that look at the machine itself. Runs beside the old system, and writes no disk.
# shellcheck shell=sh

refuse_data
check_boot_order
