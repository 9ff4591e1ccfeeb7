# Sourced. A kubelet expects to own its machine, so it gets private namespaces, one cgroup as its root and
# read-only kernel settings. Needs root.

# Prints the directory of this run's cgroup in each hierarchy.
cgroup_directories() {
  if [ -f /sys/fs/cgroup/cgroup.procs ]; then
    # In version 2, a cgroup that has processes cannot delegate controllers to its children.
    echo "/sys/fs/cgroup/tenure-kubernetes-$$"
    return
  fi
  while IFS=: read -r _ controllers path; do
    hierarchy=${controllers#name=}
    parent=/sys/fs/cgroup/${hierarchy:-unified}${path%/}
    [ ! -d "$parent" ] || echo "$parent/tenure-kubernetes-$$"
  done < /proc/$$/cgroup
}

# isolated_run COMMAND...: everything that COMMAND starts is killed when it exits.
isolated_run() {
  for directory in $(cgroup_directories); do
    mkdir "$directory"
    for file in cpuset.cpus cpuset.mems; do
      [ ! -f "$directory/../$file" ] || cat "$directory/../$file" > "$directory/$file"
    done
    # By default, all eight pods and the control plane together would get the CPU share of one process.
    [ ! -f "$directory/cpu.shares" ] || echo 8192 > "$directory/cpu.shares"
  done
  setpriv --pdeathsig KILL unshare --mount --net --uts --ipc --pid --fork --kill-child --mount-proc \
    sh -euc 'for directory in $0; do echo 0 > "$directory/cgroup.procs"; done; exec "$@"' "$(cgroup_directories)" \
    unshare --cgroup sh -euc '. scripts/kubernetes/isolation.sh; private_mounts; exec "$@"' sh "$@" &
  isolated_pid=$!
  isolated_status=0
  wait "$isolated_pid" || isolated_status=$?
  isolated_pid=
  return "$isolated_status"
}

isolated_stop() {
  [ -z "${isolated_pid:-}" ] || kill -9 "$isolated_pid" 2> /dev/null || true
  for directory in $(cgroup_directories); do
    # A cgroup is busy until its killed processes have exited.
    for _ in $(seq 100); do
      [ -d "$directory" ] || break
      find "$directory" -depth -type d -exec rmdir {} + 2> /dev/null || sleep 0.2
    done
  done
}

private_mounts() {
  for directory in /run /var/lib /var/log; do mount -n -t tmpfs tmpfs "$directory"; done
  # Only the settings below /proc/sys/net belong to the network namespace.
  for directory in /proc/sys/fs /proc/sys/kernel /proc/sys/vm; do mount -o bind,ro "$directory" "$directory"; done
  # The kubelet exits unless it can set these. It writes to copies, and the machine keeps its values.
  for setting in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops \
    kernel/keys/root_maxkeys kernel/keys/root_maxbytes; do
    cat "/proc/sys/$setting" > "/run/${setting##*/}"
    mount --bind "/run/${setting##*/}" "/proc/sys/$setting"
  done

  # Mounted again inside the cgroup namespace, each hierarchy starts at this run's cgroup.
  version=$(stat -f -c %T /sys/fs/cgroup)
  umount --lazy /sys
  mount -t sysfs -o ro sysfs /sys
  if [ "$version" = cgroup2fs ]; then
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    mkdir /sys/fs/cgroup/init
    echo 0 > /sys/fs/cgroup/init/cgroup.procs
    sed 's/[^ ]\+/+&/g' /sys/fs/cgroup/cgroup.controllers > /sys/fs/cgroup/cgroup.subtree_control
  else
    mount -t tmpfs tmpfs /sys/fs/cgroup
    for controllers in $(cut -d : -f 2 /proc/self/cgroup); do
      mount --mkdir -t cgroup -o "$controllers" cgroup "/sys/fs/cgroup/${controllers#name=}"
    done
  fi
  mount --make-rshared /
}
