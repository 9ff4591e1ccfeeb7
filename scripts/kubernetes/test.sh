#!/bin/sh
# npm run test:kubernetes [-- COMMAND...]: packs Tenure, builds the chart's image from the package, starts a
# one-node Kubernetes cluster and runs test/e2e/kubernetes, or COMMAND, in the cluster's network. Needs root.
# Packages and images stay in the cache (scripts/env/cache.sh).
set -eu
cd "$(dirname "$0")/../.."
. scripts/env/images.sh
. scripts/kubernetes/isolation.sh
own=yes

[ "$(id -u)" = 0 ] || { say "the kubelet needs root"; exit 1; }
obstacle=$(engine_obstacle)
[ -z "$obstacle" ] || { say "cannot run containers: $obstacle"; exit 1; }

sh scripts/env/setup.sh
for need in containerd:containerd etcd:etcd-server etcdctl:etcd-client ip:iproute2 iptables:iptables \
  openssl:openssl /usr/lib/cni/bridge:containernetworking-plugins; do
  command -v "${need%:*}" > /dev/null && continue
  say "installing the Debian package ${need#*:}"
  sh scripts/env/system-packages.sh --install "${need#*:}"
done
tools=$(sh scripts/kubernetes/tools.sh cluster)

work=$(mktemp -d "${TMPDIR:-/tmp}/tenure-kubernetes.XXXXXX")
cleanup() {
  trap '' INT TERM HUP
  engine_stop
  isolated_stop
  rm -rf "$work"
}
trap cleanup EXIT
trap 'exit 130' INT TERM HUP

# package_image TARBALL FOLDER TAG [BUILD_ARG]
image=localhost/tenure
package_image() {
  mkdir -p "$2"
  tar -xzf "$1" -C "$2"
  product_image packaged "$(sha256sum < "$1") ${4:-}" '' ${4:-} -f "$2/package/deploy/helm/Dockerfile" "$2/package"
  docker tag tenure-test/packaged "$image:$3"
}
build_pause() { printf 'FROM %s\nENTRYPOINT ["sleep", "infinity"]\n' "$debian" | docker_build -t "$1" -; }

checkout_packages
# The last release whose etcd and REST API had no TLS.
earlier_release bb2eae796d98716e0d5c049dfafe9977e68e4247
open_images
base_images
package_image "$packages/tenure.tgz" "$work" first
docker tag $image:first $image:second
package_image "$release"/dist/packages/tenure-[0-9]*.tgz "$work/earlier" earlier $earlier_args
cached_image pause "$bases" '' build_pause
docker tag tenure-test/pause localhost/pause:1
docker save -o "$work/images.tar" $image:first $image:second $image:earlier localhost/pause:1
report_programs "${TENURE_TEST_REPORT:-}"
[ -z "${TENURE_TEST_REPORT:-}" ] || "$tools/kubelet" --version >> "$TENURE_TEST_REPORT.programs"
close_images

say "starting the cluster"
export PATH="$tools:$PWD/node_modules/.bin:$PATH" KUBECONFIG="$work/kubeconfig" KUBECACHEDIR="$work/cache"
export TENURE_TEST_CLUSTER="$work"
[ $# -gt 0 ] || set -- vitest run --configLoader native --project kubernetes
isolated_run sh scripts/kubernetes/cluster.sh "$work" "$@"
