/** The names of the cluster's keys. They are Patroni's, except that Tenure's own keys are all below `tenure/`. */
export interface Keys {
  /** Without a trailing slash. */
  readonly base: string;
  /** The prefix for reads and the watch. Its trailing slash keeps other scopes from matching. */
  readonly prefix: string;
  readonly initialize: string;
  readonly leader: string;
  readonly members: string;
  readonly config: string;
  readonly status: string;
  /** The leader's WAL position in Patroni's legacy format. Tenure only reads it. */
  readonly optime: string;
  readonly failover: string;
  readonly history: string;
  readonly sync: string;
  /** The members that must all agree for the leader to continue without etcd (`failsafe_mode`). */
  readonly failsafe: string;
  /** Timeline numbers reserved by winners of the leader key (rule S6). */
  readonly timeline: string;
  /** The member and lease that last acquired the leader key. It outlives that key (rule S1). */
  readonly elected: string;
  /** The switchover marker, written by the transaction that releases the leader key voluntarily (rule F4). */
  readonly handover: string;
  /** A copy of the last switchover marker that had a shutdown LSN. Elections do not delete it (rule F4). */
  readonly floor: string;
  /** Where the primary's WAL ended when the cluster last became a standby cluster. */
  readonly demotion: string;
  /** Commits that no standby had confirmed when their wait was ended (field D38). */
  readonly unconfirmed: string;
  /** The last changes of the primary, for monitoring only. */
  readonly failovers: string;
  /** Prefix of the markers of paused poolers. */
  readonly poolers: string;
  /** The current backup job and the last results, and the prefix of the second repository's key. No HA rule reads it. */
  readonly backup: string;
  /** The hashes of the API tokens. No HA rule reads it. */
  readonly tokens: string;
  /** The password of the REST API, if the members' files have none. No HA rule reads it. */
  readonly restPassword: string;
  /** The maintenance procedure of `tenurectl`. No HA rule reads it. */
  readonly procedure: string;
  /** Exists while a command runs that procedure. */
  readonly heartbeat: string;
  /** The last major upgrade in place. */
  readonly upgrade: string;
  /** The last restore in place. */
  readonly restore: string;
  /** The members that the cluster expects, also while they are absent. */
  readonly expected: string;
  /** The silenced findings. No HA rule reads it. */
  readonly silences: string;
  /** The name of the member that is bootstrapping while `initialize` is empty. */
  readonly bootstrap: string;
}

/** The base is `/<namespace>/<scope>` with repeated slashes collapsed, as in Patroni. */
export function keysOf(namespace: string, scope: string): Keys {
  const base = `/${namespace}/${scope}`.replace(/\/+/g, '/').replace(/\/$/, '');
  return {
    base,
    prefix: `${base}/`,
    initialize: `${base}/initialize`,
    leader: `${base}/leader`,
    members: `${base}/members/`,
    config: `${base}/config`,
    status: `${base}/status`,
    optime: `${base}/optime/leader`,
    failover: `${base}/failover`,
    history: `${base}/history`,
    sync: `${base}/sync`,
    failsafe: `${base}/failsafe`,
    timeline: `${base}/tenure/timeline`,
    elected: `${base}/tenure/elected`,
    handover: `${base}/tenure/handover`,
    floor: `${base}/tenure/floor`,
    demotion: `${base}/tenure/demotion`,
    unconfirmed: `${base}/tenure/unconfirmed`,
    failovers: `${base}/tenure/failovers`,
    poolers: `${base}/tenure/poolers/`,
    backup: `${base}/tenure/backup`,
    tokens: `${base}/tenure/tokens`,
    restPassword: `${base}/tenure/rest-password`,
    procedure: `${base}/tenure/procedure`,
    heartbeat: `${base}/tenure/procedure-heartbeat`,
    upgrade: `${base}/tenure/upgrade`,
    restore: `${base}/tenure/restore`,
    expected: `${base}/tenure/expected`,
    silences: `${base}/tenure/silences`,
    bootstrap: `${base}/tenure/bootstrap`,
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
