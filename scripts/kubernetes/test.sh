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

# unpack_package CHECKOUT FOLDER
unpack_package() {
  (cd "$1" && npm pack --ignore-scripts=false --prefer-offline --loglevel=error --pack-destination "$2" > /dev/null)
  tar -xzf "$2"/tenure-*.tgz -C "$2"
}
# build_image FOLDER TAG
build_image() {
  docker build -q --network=host --build-arg DEBIAN=$debian --build-arg NODE=$node \
    -f "$1/package/deploy/helm/Dockerfile" -t "$image:$2" "$1/package" > /dev/null
}

say "building the images"
mkdir -p "$engine_work" "$work/earlier/source"
unpack_package . "$work"
# The last release without TLS and the application role.
git -c safe.directory="$PWD" archive -o "$work/earlier.tar" 9ce8cb059bd32dd12858372caf087131afd17e4f
tar -xf "$work/earlier.tar" -C "$work/earlier/source"
unpack_package "$work/earlier/source" "$work/earlier"
export DOCKER_BUILDKIT=0
engine_start shared
debian=tenure-test/trixie node=tenure-test/node image=localhost/tenure
docker image inspect $debian > /dev/null 2>&1 || stand_in_debian $debian trixie
docker image inspect $node > /dev/null 2>&1 || stand_in_node $node $debian
build_image "$work" first
docker tag $image:first $image:second
build_image "$work/earlier" earlier
printf 'FROM %s\nENTRYPOINT ["sleep", "infinity"]\n' $debian | docker build -q -t localhost/pause:1 - > /dev/null
docker save -o "$work/images.tar" $image:first $image:second $image:earlier localhost/pause:1
engine_stop

say "starting the cluster"
export PATH="$tools:$PWD/node_modules/.bin:$PATH" KUBECONFIG="$work/kubeconfig" KUBECACHEDIR="$work/cache"
export TENURE_TEST_CLUSTER="$work"
[ $# -gt 0 ] || set -- vitest run --configLoader native --project kubernetes
isolated_run sh scripts/kubernetes/cluster.sh "$work" "$@"
