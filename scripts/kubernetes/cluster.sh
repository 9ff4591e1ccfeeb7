#!/bin/sh
# cluster.sh WORK COMMAND...: starts a one-node Kubernetes cluster with the images of WORK/images.tar, then
# runs COMMAND. The network has no link to the outside.
set -eu
[ $$ = 1 ] || { echo "cluster.sh needs private namespaces; use npm run test:kubernetes" >&2; exit 2; }
work=$1
shift
checkout=$PWD
cd "$work"
address=10.244.0.1
unset HTTP_PROXY HTTPS_PROXY http_proxy https_proxy

start() { "$@" > "$1.log" 2>&1 & }
wait_for() {
  deadline=$(($(date +%s) + 300))
  until "$@" > wait.log 2>&1; do
    if [ "$(date +%s)" -gt "$deadline" ]; then
      tail -n 10 ./*.log >&2
      echo "kubernetes: timed out waiting for: $*" >&2
      exit 1
    fi
    sleep 1
  done
}

hostname node
ip link set lo up
# Without a fixed MAC address, a bridge changes its address as pods come and go.
ip link add cni0 address 02:00:00:00:00:01 type bridge
ip address add $address/24 dev cni0
ip link set cni0 up
ip route add 10.96.0.0/24 dev cni0

openssl req -x509 -newkey rsa:2048 -nodes -days 2 -keyout key.pem -out cert.pem -subj /CN=kubernetes \
  -addext "subjectAltName=IP:$address,IP:10.96.0.1,DNS:kubernetes.default.svc" 2> openssl.log
token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" > tokens.csv
cat > kubeconfig << EOF
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://$address:6443", certificate-authority: "$work/cert.pem"}}]
users: [{name: admin, user: {token: "$token"}}]
contexts: [{name: test, context: {cluster: test, user: admin}}]
current-context: test
EOF
chmod 600 kubeconfig

mkdir cni
cat > cni/pods.conflist << EOF
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{
  "type": "bridge", "bridge": "cni0", "isDefaultGateway": true, "hairpinMode": true,
  "ipam": {"type": "host-local", "subnet": "10.244.0.0/24"}
}]}
EOF
cat > containerd.toml << EOF
version = 2
root = "$work/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt"]
[grpc]
address = "$work/containerd.sock"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
# Test pods get no protection from the OOM killer, and load no profile into the kernel.
restrict_oom_score_adj = true
disable_apparmor = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "$work/cni" }
EOF
cat > kubelet.yaml << EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix://$work/containerd.sock
volumePluginDir: $work/plugins
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$address]
clusterDomain: cluster.local
resolvConf: ""
oomScoreAdj: 0
failSwapOn: false
evictionHard: {memory.available: 100Mi}
imageGCHighThresholdPercent: 100
EOF
# Answers are cached for 30 s, as in a cluster made by kubeadm.
cat > Corefile << EOF
.:53 {
  bind $address
  kubernetes cluster.local in-addr.arpa {
    kubeconfig $work/kubeconfig test
    ttl 30
  }
  cache 30
}
EOF

start containerd --config containerd.toml
start etcd --data-dir /run/etcd --listen-peer-urls http://127.0.0.1:12380 \
  --listen-client-urls http://127.0.0.1:12379 --advertise-client-urls http://127.0.0.1:12379
start kube-apiserver --etcd-servers http://127.0.0.1:12379 --bind-address $address --advertise-address $address \
  --secure-port 6443 --tls-cert-file cert.pem --tls-private-key-file key.pem --token-auth-file tokens.csv \
  --authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/24 --kubelet-preferred-address-types InternalIP \
  --service-account-issuer https://kubernetes.default.svc --service-account-key-file cert.pem \
  --service-account-signing-key-file key.pem --watch-cache=false # the cache needs a newer etcd than Debian 12 has
wait_for ctr --address "$work/containerd.sock" --namespace k8s.io images import images.tar
rm images.tar
wait_for kubectl get --raw /readyz

start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --root-ca-file cert.pem \
  --service-account-private-key-file key.pem --flex-volume-plugin-dir "$work/plugins"
start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
start kubelet --kubeconfig kubeconfig --config kubelet.yaml --root-dir "$work/kubelet" --node-ip $address \
  --node-labels topology.kubernetes.io/zone=zone-a
start kube-proxy --kubeconfig kubeconfig --proxy-mode iptables --conntrack-max-per-core 0 --oom-score-adj 0
start coredns -conf Corefile
wait_for kubectl wait --for condition=Ready node/node
wait_for kubectl get serviceaccount default

cd "$checkout"
"$@"
