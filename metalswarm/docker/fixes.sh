# Prints the package manager, then what its present lists say about these packages. Contacts no package source.
# Arguments: the engine's package, then those of its runtime. A runtime that the user holds is left out.
# shellcheck shell=sh

if command -v apt-cache >/dev/null; then
  engine=$1
  shift
  free=$(dpkg-query --show --showformat '${db:Status-Want} ${Package}\n' "$@" 2>/dev/null | sed -n 's/^install //p')
  echo apt
  # shellcheck disable=SC2086 # one word for each package
  LC_ALL=C apt-cache policy "$engine" $free
else
  echo dnf
  rpm --query --queryformat 'installed %{NAME} %{EPOCHNUM}:%{VERSION}-%{RELEASE}\n' "$@" || true
  "$(command -v dnf || command -v yum)" -q --cacheonly --disableplugin=versionlock --showduplicates list "$@"
fi
