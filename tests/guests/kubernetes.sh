#!/bin/bash
# kubernetes.yaml in a real Kubernetes with one node: all pods are replaced under callbacks. Runs in
# the machine of machine.sh.
# needs: ENGINE=kubernetes MACHINE_MEMORY=3G MACHINE_LIMIT=3600
# needs: MACHINE_PACKAGES=docker.io,docker-cli,docker-compose,docker-buildx,iptables,kmod,jq,python3,openssl,containernetworking-plugins
set -euo pipefail
# shellcheck source=tests/guests/container-common.sh
. ./container-common.sh

export PATH=/run/host/share/bin:$PATH KUBECONFIG=$PWD/kubeconfig

show_logs() {
    journalctl --no-pager -n 30 -u 'kube*' -u etcd -u coredns
    kubectl get events,pods
    tail -n 30 /var/log/pods/*/*/*.log
}

# daemon PROGRAM ARGUMENT...
daemon() {
    check "$1 starts" systemd-run --unit "$1" --same-dir -p Restart=always -p RestartSec=5 "$@"
}

# One self-signed certificate serves as the CA, the server and the administrator.
start_control_plane() {
    check "a certificate" openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc \
        -subj /O=system:masters/CN=admin -addext "subjectAltName=IP:$HOST" -keyout key -out cert
    cat >kubeconfig <<END
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://$HOST:6443", certificate-authority: cert}}]
users: [{name: admin, user: {client-certificate: cert, client-key: key}}]
contexts: [{name: test, context: {cluster: test, user: admin}}]
current-context: test
END
    daemon etcd --data-dir /run/etcd --log-level error
    daemon kube-apiserver --advertise-address "$HOST" --etcd-servers http://127.0.0.1:2379 \
        --client-ca-file cert --tls-cert-file cert --tls-private-key-file key \
        --service-account-issuer test --service-account-key-file cert \
        --service-account-signing-key-file key --service-cluster-ip-range 203.0.113.0/24 \
        --kubelet-preferred-address-types InternalIP --watch-cache=false \
        --enable-priority-and-fairness=false
    await "the API server" curl -fsS --cacert cert --cert cert --key key "https://$HOST:6443/readyz"
    local options=(--kubeconfig kubeconfig --leader-elect=false --secure-port 0)
    daemon kube-scheduler "${options[@]}"
    # The other controllers would only take processor time from the pods.
    daemon kube-controller-manager "${options[@]}" --node-monitor-grace-period 10m \
        --controllers statefulset,deployment,replicaset,disruption,endpointslice \
        --controllers nodelifecycle,serviceaccount,persistentvolume-binder
}

configure_containerd() {
    mkdir -p /etc/cni/net.d
    cat >/etc/cni/net.d/pods.conflist <<END
{"name": "pods", "cniVersion": "1.0.0", "plugins": [{"type": "bridge", "isDefaultGateway": true,
    "ipam": {"type": "host-local", "subnet": "198.51.100.0/24"}}]}
END
    cat >/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "pause:test"
cni.bin_dir = "/usr/lib/cni"
END
}

import_images() {
    printf 'FROM bellwether:full\nENTRYPOINT ["sleep", "infinity"]\n' >pause
    check "the image of sandboxes" docker build -t pause:test - <pause
    docker save bellwether:full pause:test | check "the images" ctr -n k8s.io images import -
}

start_node() {
    iptables -P FORWARD ACCEPT
    # The kubelet does not start without a clock rate, which this kernel does not report.
    { cat /proc/cpuinfo && echo 'cpu MHz : 1000.0'; } >cpuinfo
    mount --bind cpuinfo /proc/cpuinfo
    daemon kubelet --kubeconfig kubeconfig --node-ip "$HOST" --cluster-dns "$HOST" \
        --cluster-domain cluster.local --cgroups-per-qos=false --enforce-node-allocatable= \
        --eviction-hard=
    daemon kube-proxy --kubeconfig kubeconfig --conntrack-max-per-core 0
    printf '%s\n' '. {' "bind $HOST" 'kubernetes cluster.local {' "kubeconfig $KUBECONFIG" '}' '}' \
        >Corefile
    daemon coredns
}

volumes() {
    for number in 0 1 2; do
        mkdir -p "/srv/$number"
        cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: disk-$number}
spec:
  local: {path: /srv/$number}
  accessModes: [ReadWriteOnce]
  capacity: {storage: 5Gi}
  nodeAffinity:
    required:
      nodeSelectorTerms:
        - matchExpressions: [{key: kubernetes.io/os, operator: In, values: [linux]}]
END
    done
}

await_rollout() {
    check "the servers" kubectl rollout status --timeout 15m statefulset/bellwether
    check "the workers" kubectl rollout status --timeout 15m deployment/bellwether-worker
}

evict() {
    printf '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "%s"}}' "$1" |
        kubectl create --raw "/api/v1/namespaces/default/pods/$1/eviction" -f -
}

configure_containerd
start_docker
build_image
import_images

step "Kubernetes starts"
start_control_plane
start_node
volumes | check "the volumes" kubectl create -f -
check "the strictest policy for pods" \
    kubectl label namespace default pod-security.kubernetes.io/enforce=restricted

step "the cluster forms"
follow Kubernetes
save_token
check "a recipient" kubectl patch secret bellwether \
    -p "{\"stringData\": {\"notify-webhook\": \"http://$HOST:9000/message\"}}"
follow Kubernetes 2
await_rollout
API=http://$(kubectl get service bellwether -o 'jsonpath={.spec.clusterIP}'):8080
start_callbacks

step "all servers restart while all workers are replaced"
follow Kubernetes 3
await_rollout
callbacks_go_on

step "only one server can be evicted; then all get new addresses at once"
check "the first eviction" evict bellwether-0
check "the second eviction" prints 'disruption budget' evict bellwether-1
check "the deletion" kubectl delete pods -l component=server
await_rollout
callbacks_go_on

check_callbacks
