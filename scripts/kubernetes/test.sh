#!/bin/sh
# npm run test:kubernetes [-- COMMAND...]: packs Tenure, builds the chart's image from the package, starts a
# one-node Kubernetes cluster and runs test/e2e/kubernetes, or COMMAND, in the cluster's network. Needs root.
# With TENURE_CONTAINERS_CACHE=FOLDER, image layers stay there for the next run.
set -eu
cd "$(dirname "$0")/../.."
. scripts/env/engine.sh
. scripts/env/stand-ins.sh
. scripts/kubernetes/isolation.sh
say() { echo "kubernetes: $*" >&2; }

[ "$(id -u)" = 0 ] || { say "the kubelet needs root"; exit 1; }
obstacle=$(engine_obstacle)
[ -z "$obstacle" ] || { say "cannot run containers: $obstacle"; exit 1; }

sh scripts/env/setup.sh
for need in dockerd:docker.io docker:docker-cli containerd:containerd debootstrap:debootstrap etcd:etcd-server \
  etcdctl:etcd-client ip:iproute2 iptables:iptables openssl:openssl /usr/lib/cni/bridge:containernetworking-plugins; do
  command -v "${need%:*}" > /dev/null && continue
  say "installing the Debian package ${need#*:}"
  sh scripts/env/system-packages.sh --install "${need#*:}"
done
tools=$(sh scripts/kubernetes/tools.sh cluster)

work=$(mktemp -d "${TMPDIR:-/tmp}/tenure-kubernetes.XXXXXX")
engine_work=${TENURE_CONTAINERS_CACHE:-$work/docker}
cleanup() {
  trap '' INT TERM HUP
  engine_stop
  isolated_stop
  rm -rf "$work"
}
trap cleanup EXIT
trap 'exit 130' INT TERM HUP

say "building the image"
mkdir -p "$engine_work"
npm pack --ignore-scripts=false --loglevel=error --pack-destination "$work" > /dev/null
tar -xzf "$work"/tenure-*.tgz -C "$work"
export DOCKER_BUILDKIT=0
engine_start shared
debian=tenure-test/trixie node=tenure-test/node image=localhost/tenure
docker image inspect $debian > /dev/null 2>&1 || stand_in_debian $debian trixie
docker image inspect $node > /dev/null 2>&1 || stand_in_node $node $debian
docker build -q --network=host --build-arg DEBIAN=$debian --build-arg NODE=$node \
  -f "$work/package/deploy/helm/Dockerfile" -t $image:first -t $image:second "$work/package" > /dev/null
printf 'FROM %s\nENTRYPOINT ["sleep", "infinity"]\n' $debian | docker build -q -t localhost/pause:1 - > /dev/null
docker save -o "$work/images.tar" $image:first $image:second localhost/pause:1
engine_stop

say "starting the cluster"
export PATH="$tools:$PWD/node_modules/.bin:$PATH" KUBECONFIG="$work/kubeconfig" KUBECACHEDIR="$work/cache"
export TENURE_TEST_CLUSTER="$work"
[ $# -gt 0 ] || set -- vitest run --configLoader native --project kubernetes
isolated_run sh scripts/kubernetes/cluster.sh "$work" "$@"
