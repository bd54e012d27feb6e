# Defines `pm`, which runs dnf or yum.
# dnf and yum accept the same commands. RPM packages do not start services when installed. With exit_on_lock a tool
# that finds a lock ends at once and names the holder; otherwise it waits silently.
# shellcheck shell=sh

tool=$(command -v dnf || command -v yum) || { echo "neither dnf nor yum is here" >&2; exit 1; }
# $without: options that disable repositories.
# shellcheck disable=SC2086 # one word for each option
pm() { "$tool" -q -y --setopt=exit_on_lock=True ${without-} "$@"; }
# Runs pm; its output, or nothing when its failure says $1.
unless() {
  expected=$1
  shift
  said=$(pm "$@" 2>&1) || case "$said" in
    *"$expected"*) return 0 ;;
    *) printf '%s\n' "$said" >&2; return 1 ;;
  esac
  printf '%s\n' "$said"
}
