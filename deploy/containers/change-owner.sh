#!/bin/bash
# change-owner.sh ARGUMENTS OF machine.sh: as root, gives the volume to postgres, and boots the machine as that user.
set -eu
volume=/var/lib/postgresql
runtime=/var/local/tenure
as_postgres=(setpriv --reuid postgres --regid postgres --init-groups)
export HOME=$volume

# The former container still needs its files if the set-up refuses them. So the checks run first, with access to any uid's files.
dry_run() {
  [ "${1:-machine}" != machine ] && set -- "$1" --dry-run "${@:2}" || set -- __setup-from-variables
  "${as_postgres[@]}" mkdir -p $runtime/services
  "${as_postgres[@]}" ln -sfn $volume/tenure.d/etc $runtime/etc
  TENURE_SETUP_DRY_RUN=true "${as_postgres[@]}" --securebits +no_setuid_fixup \
    --inh-caps +dac_override --ambient-caps +dac_override tenurectl "$@"
}

if [[ " $* " == *' --dry-run '* || ${TENURE_SETUP_DRY_RUN:-} == true ]]; then
  dry_run "$@"
  exit
fi
if [ -n "$(find $volume -xdev ! -user postgres -print -quit)" ]; then
  [ -d $volume/tenure.d ] || dry_run "$@" > /dev/null
  echo "tenure: changing the owner of $volume to postgres (uid $(id -u postgres))"
  # The top directory comes last, so that a start without root notices an interrupted change.
  find $volume -xdev -depth ! -user postgres -execdir chown --no-dereference postgres: {} +
fi
exec "${as_postgres[@]}" --no-new-privs "${0%/*}/machine.sh" "$@"
