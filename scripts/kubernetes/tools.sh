#!/bin/sh
# tools.sh helm|cluster: prints the directory that holds helm, or all programs of the test cluster.
# Missing programs are installed from conda-forge, which needs micromamba.
set -eu
cd "$(dirname "$0")/../.."
case ${1:-} in
  # unprivileged.sh leaves .tools out when it copies the checkout.
  helm) programs=helm packages=kubernetes-helm prefix=$PWD/node_modules/.cache/helm ;;
  cluster)
    programs='helm kubectl kubelet coredns'
    packages='kubernetes-helm kubernetes-client=1.34 kubernetes-server=1.34 coredns'
    prefix=$PWD/.tools/kubernetes-cluster
    ;;
  *) echo "usage: tools.sh helm|cluster" >&2; exit 2 ;;
esac

has_programs() {
  for program in $programs; do [ -x "$1/$program" ] || return 1; done
}
for directory in "$(dirname "$(command -v helm)")" "$prefix/bin"; do
  if has_programs "$directory"; then echo "$directory"; exit 0; fi
done

command -v micromamba > /dev/null || {
  echo "kubernetes: install micromamba, or put these conda-forge packages in PATH: $packages" >&2
  exit 1
}
echo "kubernetes: installing $packages from conda-forge into $prefix" >&2
micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge $packages >&2
echo "$prefix/bin"
