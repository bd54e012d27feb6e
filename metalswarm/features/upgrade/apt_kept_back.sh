# Prints why each package that has a newer version was not upgraded.
# shellcheck shell=sh disable=SC2046 # puts the names on one line

. ./apt.sh

newer=$(apt -o Apt::Cmd::Disable-Script-Warning=1 list --upgradable)
for name in $(echo "$newer" | sed -n 's,/.*,,p'); do
  if [ -n "$(apt-mark showhold "$name")" ]; then echo "held=$name"
  elif ! plan=$(simulate install "$name" 2>&1); then echo "blocked=$name"
  elif removed=$(echo "$plan" | grep -E '^(Remv|Purg) '); then echo "removes=$name" $(echo "$removed" | cut -d ' ' -f 2)
  else case $plan in *'held packages will be changed'*) echo "blocked=$name" ;; *) echo "deferred=$name" ;; esac
  fi
done
