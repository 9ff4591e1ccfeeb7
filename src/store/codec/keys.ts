/** The names of the cluster's keys. They are Patroni's, except that Tenure's own keys are all below `tenure/`. */
export type Keys = Readonly<ReturnType<typeof keysOf>>;

/** The base is `/<namespace>/<scope>` with repeated slashes collapsed, as in Patroni. */
export function keysOf(namespace: string, scope: string) {
  const base = `/${namespace}/${scope}`.replace(/\/+/g, '/').replace(/\/$/, '');
  return {
    /** Without a trailing slash. */
    base,
    /** The prefix for reads and the watch. Its trailing slash keeps other scopes from matching. */
    prefix: `${base}/`,
    initialize: `${base}/initialize`,
    leader: `${base}/leader`,
    members: `${base}/members/`,
    config: `${base}/config`,
    status: `${base}/status`,
    /** The leader's WAL position in Patroni's legacy format. Tenure only reads it. */
    optime: `${base}/optime/leader`,
    failover: `${base}/failover`,
    history: `${base}/history`,
    sync: `${base}/sync`,
    /** The members that must all agree for the leader to continue without etcd (`failsafe_mode`). */
    failsafe: `${base}/failsafe`,
    /** Timeline numbers reserved by winners of the leader key (rule S6). */
    timeline: `${base}/tenure/timeline`,
    /** The member and lease that last acquired the leader key. It outlives that key (rule S1). */
    elected: `${base}/tenure/elected`,
    /** The switchover marker, written by the transaction that releases the leader key voluntarily (rule F4). */
    handover: `${base}/tenure/handover`,
    /** A copy of the last switchover marker that had a shutdown LSN. Elections do not delete it (rule F4). */
    floor: `${base}/tenure/floor`,
    /** Where the primary's WAL ended when the cluster last became a standby cluster. */
    demotion: `${base}/tenure/demotion`,
    /** Commits that no standby had confirmed when their wait was ended (field D38). */
    unconfirmed: `${base}/tenure/unconfirmed`,
    /** The last changes of the primary, for monitoring only. */
    failovers: `${base}/tenure/failovers`,
    /** Prefix of the markers of paused poolers. */
    poolers: `${base}/tenure/poolers/`,
    /** The current backup job and the last results, and the prefix of the second repository's key. No HA rule reads it. */
    backup: `${base}/tenure/backup`,
    /** The hashes of the API tokens. No HA rule reads it. */
    tokens: `${base}/tenure/tokens`,
    /** The password of the REST API, if the members' files have none. No HA rule reads it. */
    restPassword: `${base}/tenure/rest-password`,
    /** The maintenance procedure of `tenurectl`. No HA rule reads it. */
    procedure: `${base}/tenure/procedure`,
    /** Exists while a command runs that procedure. */
    heartbeat: `${base}/tenure/procedure-heartbeat`,
    /** The last major upgrade in place. */
    upgrade: `${base}/tenure/upgrade`,
    /** The last restore in place. */
    restore: `${base}/tenure/restore`,
    /** The members that the cluster expects, also while they are absent. */
    expected: `${base}/tenure/expected`,
    /** The silenced findings. No HA rule reads it. */
    silences: `${base}/tenure/silences`,
    /** The name of the member that is bootstrapping while `initialize` is empty. */
    bootstrap: `${base}/tenure/bootstrap`,
    /** The machines and join tokens. A daemon reads only the names, the addresses, the phase of an adoption and the other site. */
    machines: `${base}/tenure/machines`,
    /** The names of the members that `tenurectl member remove` took out. */
    removed: `${base}/tenure/removed`,
    /** The encrypted values of `tenurectl secret`. No daemon reads it. */
    secrets: `${base}/tenure/secrets`,
  };
}

export function memberKey(keys: Keys, name: string): string {
  return `${keys.members}${name}`;
}

/** Name of the member whose key this is; null when it is another key. */
export function memberName(keys: Keys, key: string): string | null {
  if (!key.startsWith(keys.members)) return null;
  const name = key.slice(keys.members.length);
  return name === '' || name.includes('/') ? null : name;
}
