# Sourced: sets $stage, which says how far the cluster's connections are encrypted (docs/guide/containers.md).
#   none       plain text
#   offered    the servers also accept TLS, and every member trusts the CA
#   preferred  the members use TLS, also for the REST API
#   required   plain text is refused
# Containers whose stages are neighbours in this list understand each other, so a cluster can advance without stopping.
encryption=/run/encryption
stages='none offered preferred required'

# rank_of STAGE: prints its position in $stages.
rank_of() {
  rank=0
  for known in $stages; do
    [ "$known" != "$1" ] || { echo $rank; return; }
    rank=$((rank + 1))
  done
  echo "tenure: found the encryption stage \"$1\"; allowed: $stages" >&2
  return 1
}
at_least() { [ "$(rank_of "$stage")" -ge "$(rank_of "$1")" ]; }

# Empty: the operator has neither mounted the directory nor set the variable.
chosen_stage=${TENURE_ENCRYPTION:-}
[ -n "$chosen_stage" ] || [ ! -e $encryption/stage ] || chosen_stage=$(cat $encryption/stage)
stage=${chosen_stage:-none}
rank_of "$stage" > /dev/null || exit 1
