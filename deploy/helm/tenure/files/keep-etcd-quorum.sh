# A rolling update deletes a pod even while another is down, and ignores the disruption budget.
# Stopping costs the quorum if exactly one other member is healthy. With none, it is already lost.
endpoints=$(echo "$ETCDCTL_ENDPOINTS" | tr , ' ')
unset ETCDCTL_ENDPOINTS
healthy_peers() {
  for endpoint in $endpoints; do
    [ "http://$endpoint" != "$ETCD_ADVERTISE_CLIENT_URLS" ] || continue
    etcdctl --endpoints="$endpoint" --command-timeout=2s endpoint health > /dev/null 2>&1 && echo
  done | wc -l
}
# No member is healthy during an election either, so one look is not enough.
looks=0
while [ $looks -lt 3 ]; do
  case $(healthy_peers) in
    0) looks=$((looks + 1)) ;;
    1) looks=0 ;;
    *) break ;;
  esac
  sleep 1
done
# Members that are all deleted at once must still find each other healthy.
sleep 3
