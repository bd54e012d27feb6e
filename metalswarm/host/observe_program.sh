# Reports the parts of a program. Each argument is KIND:NAME, and the files come first.
# shellcheck shell=sh

exists=
for part; do
  kind=${part%%:*} name=${part#*:}
  # A host without any file of the program is asked nothing else.
  [ "$kind" = file ] || [ -n "$exists" ] || break
  case $kind in
  file)
    [ -e "$name" ] || [ -L "$name" ] || continue
    sum=$(sha256sum <"$name")
    echo "file ${sum%% *} $name"
    exists=yes
    ;;
  executable) [ ! -e "$name" ] || [ -x "$name" ] || echo "unexecutable $name" ;;
  mark) [ ! -e "$name" ] || echo 'is_unfinished yes' ;;
  command) command -v "$name" >/dev/null || echo "missing $name" ;;
  unit)
    shown=$(systemctl show --property=ActiveState,UnitFileState -- "$name")
    # shellcheck disable=SC2086 # all properties on one line
    echo unit "$name" $shown
    ;;
  esac
done
