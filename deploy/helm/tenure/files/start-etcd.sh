# After "etcdctl member add", a member with an empty volume joins the existing cluster.
if [ ! -d "$ETCD_DATA_DIR/member/wal" ] &&
  etcdctl member list 2> /dev/null | grep -qF "unstarted, , $ETCD_INITIAL_ADVERTISE_PEER_URLS,"; then
  export ETCD_INITIAL_CLUSTER_STATE=existing
fi
exec etcd
