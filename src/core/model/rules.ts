/** Declares every rule's id, log level and description. The order in which rules are tried is in decide.ts. */

export type LogLevel = 'info' | 'warning' | 'error';

export interface RuleDeclaration {
  /**
   * The log level, unless the decision sets its own or has a forceful step (see `levelOf`). Planned work on a healthy
   * cluster is `info`. `error` means that the leader cannot serve, or that the member needs an operator.
   */
  readonly level: LogLevel;
  /** The levels that the rule's decisions end up with, if not just `level`. Empty for an exit message. */
  readonly outcomes?: readonly LogLevel[];
  /** The rule is normal for a moment, and a warning is logged when it lasts. */
  readonly waits?: true;
  readonly text: string;
}

type Declarations = Readonly<Record<string, RuleDeclaration>>;

/** The sections of docs/reference/rules.md. */
export const RULES_BY_SUBJECT = {
  Leader: {
    'lead.steady': {
      level: 'info',
      text: "The primary holds the leader key and maintains the cluster's keys and slots.",
    },
    'lead.take-over': {
      level: 'info',
      text: "The leader key of this member's previous run, or of a stopped Patroni on this node, is moved to the current lease.",
    },
    'lead.foreign-lease': {
      level: 'warning',
      text: 'The leader key names this member under an unknown lease, so the daemon waits for it to expire.',
    },
    'lead.unproven': {
      level: 'info',
      waits: true,
      text: 'The leader waits for a confirmed lease renewal before it acts.',
    },
    'lead.promote': {
      level: 'info',
      text: 'The standby that holds the leader key is promoted to a reserved timeline.',
    },
    'lead.pre-promote': {
      level: 'warning',
      text: '`pre_promote` refused the promotion, so the leader key is released.',
    },
    'lead.promote-hangs': {
      level: 'error',
      text: 'The promotion has made no progress for `tenure.hang_timeout`, so PostgreSQL is killed and the leader key is released.',
    },
    'lead.promote-failed': {
      level: 'error',
      text: 'The promotion or a step before it failed three times, or for 2 s; the leader key is released if another member can take over.',
    },
    'lead.start-then-promote': {
      level: 'info',
      text: "The leader's stopped PostgreSQL is started as a standby so that it can be promoted.",
    },
    'lead.wait-for-server': {
      level: 'info',
      outcomes: ['info', 'warning'],
      waits: true,
      text: 'The leader waits for PostgreSQL to answer, forces a hung stop, or releases the key if its data directory is incomplete.',
    },
    'promotion.over': {
      level: 'info',
      outcomes: ['warning'],
      text: 'PostgreSQL is killed because the leader key was lost while a promotion was pending.',
    },
  },
  Takeover: {
    'takeover.vote': {
      level: 'warning',
      text: 'A synchronous standby that cannot reach the leader, or finds its network at fault, disconnects from it and publishes its LSN as a vote. The other standbys do so once enough have voted.',
    },
    'takeover.fast-forward': {
      level: 'warning',
      text: 'The best candidate streams the WAL that it lacks from another voter before it takes the leader key.',
    },
    'takeover.wait': {
      level: 'info',
      waits: true,
      text: 'The standby stays disconnected while votes are missing or another candidate is better.',
    },
    'takeover.acquire': {
      level: 'warning',
      text: 'With enough votes, the standby replaces the leader key before its lease expires and is promoted.',
    },
    'takeover.withdraw': {
      level: 'info',
      text: 'The standby deletes its vote before it reconnects or does other work.',
    },
    'takeover.unavailable': {
      level: 'warning',
      text: 'The leader is unreachable, but a condition of a takeover does not hold, so failover waits for the lease. A member that was just deposed also delays its vote.',
    },
    'takeover.suspended': {
      level: 'warning',
      text: 'A primary that is starved, or was cut off from etcd and its synchronous standbys, stays suspended while it may be replaced.',
    },
    'takeover.resume': {
      level: 'warning',
      text: 'A suspended primary continues with its sessions, because etcd or its standbys show that it was not replaced.',
    },
    'takeover.deposed': {
      level: 'warning',
      text: 'The old primary is stopped immediately after a takeover.',
    },
  },
  'Standby cluster': {
    'standby.bootstrap': {
      level: 'info',
      outcomes: ['info', 'warning'],
      text: 'With no leader, a member without data clones the remote cluster or restores a backup.',
    },
    'standby.initialize': {
      level: 'info',
      text: 'A member with data records the system identifier in `/initialize`.',
    },
    'standby.lead': {
      level: 'info',
      outcomes: ['info', 'warning', 'error'],
      text: "The standby leader follows the remote cluster and maintains the cluster's keys and slots, or reports why it cannot.",
    },
    'standby.take-over': {
      level: 'info',
      outcomes: ['info', 'warning'],
      text: "The leader key of this member's previous run is taken over, or left to expire if its lease is unknown.",
    },
    'standby.give-up': {
      level: 'error',
      text: 'The standby leader releases the leader key because its PostgreSQL cannot run.',
    },
    'standby.start': {
      level: 'info',
      outcomes: ['info', 'warning'],
      text: 'A stopped member is started as a standby, after a rewind or clone if it has diverged.',
    },
    'standby.diverged': {
      level: 'warning',
      outcomes: ['warning', 'error'],
      text: "A standby that cannot reach the remote cluster's timeline is stopped for a repair, or needs an operator.",
    },
    'standby.catch-up': {
      level: 'info',
      text: 'A member that lacks the WAL to start or to be elected streams it from the remote cluster.',
    },
    'standby.bypass': {
      level: 'info',
      text: 'A replica that gets no WAL from the standby leader catches up from the remote primary.',
    },
    'standby.hold': {
      level: 'warning',
      text: 'A member stays stopped, with its data, until its turn in the clone that `rejoin-site` has ordered.',
    },
    'standby.raise': {
      level: 'warning',
      text: 'The standby leader is restarted because a parameter is lower than on the remote primary.',
    },
    'standby.demote': {
      level: 'info',
      text: 'The primary is shut down because `standby_cluster` is set, also in a pause.',
    },
    'standby.demoted': {
      level: 'info',
      text: "The end of the former primary's WAL is published in `tenure/demotion`.",
    },
    'standby.unknown-config': {
      level: 'error',
      text: 'A member of a standby cluster is not promoted while `/config` is missing or unreadable.',
    },
  },
  'Leader failures': {
    'lead.end-orphans': {
      level: 'info',
      outcomes: ['warning'],
      text: "Processes that outlived the leader's postmaster are killed before its WAL is compared.",
    },
    'lead.restart-in-place': {
      level: 'info',
      text: "The leader's stopped PostgreSQL is started again as the primary.",
    },
    'lead.pause': {
      level: 'error',
      text: 'The leader backs off after failed starts, because no other member can take over.',
    },
    'lead.give-up': {
      level: 'error',
      text: 'The leader key is released because the start failed or `primary_start_timeout` passed.',
    },
    'lead.crash-loop': {
      level: 'error',
      text: 'The leader key is released because PostgreSQL is down after repeated crashes.',
    },
    'lead.crash-loop-switchover': {
      level: 'warning',
      text: 'A primary that has recovered from repeated crashes switches over.',
    },
    'lead.older-data': {
      level: 'error',
      text: 'The leader key is released because the data directory has lost WAL, or is an older copy.',
    },
    'lead.unopened-standby': {
      level: 'warning',
      text: 'A former primary admits no connection as a standby, so that start is cancelled. It is then compared while it is stopped.',
    },
    'lead.compare-wal': {
      level: 'info',
      text: 'A leader that may have lost WAL is not promoted until other members have said where their WAL ends.',
    },
    'lead.hung': {
      level: 'error',
      text: 'A PostgreSQL that is unresponsive, or too damaged to admit any login, is killed. The leader key is released if another member can take over.',
    },
    'lead.degraded': {
      level: 'error',
      text: 'In a synchronous mode, PostgreSQL is killed and the leader key released because the switchover of a slow primary takes too long.',
    },
    'lead.stuck': {
      level: 'error',
      text: 'PostgreSQL is killed and the leader key released because the primary stays down without progress.',
    },
    'lead.disk-hangs': {
      level: 'error',
      text: 'PostgreSQL is killed and the leader key released because writes to the data disk hang.',
    },
    'lead.disk-stalled': {
      level: 'error',
      text: 'The data disk hangs, and PostgreSQL is left running because no member with a working disk can take over.',
    },
    'lead.unreadable': {
      level: 'error',
      text: 'PostgreSQL is killed and the leader key released because the data directory is unusable.',
    },
    'lead.watchdog': {
      level: 'error',
      text: 'The leader steps down because its required watchdog cannot be used.',
    },
  },
  'Leader race': {
    'campaign.race': {
      level: 'info',
      text: 'The standby acquires the free leader key and is promoted, or says why it may not.',
    },
    'campaign.keep': {
      level: 'warning',
      text: 'A running primary acquires the free leader key, or is demoted if its deadline passed or its watchdog failed.',
    },
    'campaign.stale-primary': {
      level: 'info',
      outcomes: ['warning'],
      text: 'A primary without the leader key is stopped because there is a later timeline or another primary.',
    },
    'campaign.no-lease': {
      level: 'info',
      waits: true,
      text: 'The member waits for a lease from etcd.',
    },
    'campaign.failsafe': {
      level: 'warning',
      text: 'The member stays out of the race because it agreed that the primary continues in failsafe mode.',
    },
    'campaign.vanished-lease': {
      level: 'info',
      text: 'Failover waits because the leader key disappeared while its holder may still accept writes.',
    },
    'campaign.still-paused': {
      level: 'warning',
      text: 'Failover waits while a primary runs without its daemon after a pause, and for one `ttl` if that primary does not answer.',
    },
    'campaign.backoff': {
      level: 'info',
      text: 'The standby delays the leader race for up to `primary_race_backoff` while WAL still arrives.',
    },
    'campaign.fast-forward': {
      level: 'warning',
      text: 'The best candidate streams the WAL that it lacks from a standby that is ahead but should not lead.',
    },
    'campaign.promise': {
      level: 'info',
      text: 'The standby disconnects from the old primary so that its quorum vote counts.',
    },
    'campaign.stand-still': {
      level: 'info',
      text: 'A standby that is behind disconnects from the old primary so that LSNs can be compared.',
    },
    'campaign.pre-promote': {
      level: 'warning',
      text: 'The member stays out of the race for a while after `pre_promote` refused.',
    },
    'campaign.end-orphans': {
      level: 'info',
      outcomes: ['warning'],
      text: 'Processes that outlived their postmaster are killed before the race.',
    },
    'campaign.start-standby': {
      level: 'info',
      text: 'A stopped PostgreSQL is started as a standby to join the race, or the daemon says why not.',
    },
    'campaign.wait-for-server': {
      level: 'info',
      outcomes: ['info', 'warning'],
      text: 'The member waits for PostgreSQL to answer, and stops it if it may be a primary without the leader key.',
    },
  },
  Replica: {
    'follow.steady': {
      level: 'info',
      text: 'The standby follows the leader or its `replicatefrom` member.',
    },
    'follow.disk-full': {
      level: 'warning',
      text: 'The standby cannot stream because its WAL disk is full. It tries once a minute, and as soon as there is space.',
    },
    'follow.replaying': {
      level: 'warning',
      text: 'The standby cannot connect until it has replayed its local WAL. If commits wait for it, queries that block replay are terminated after a second.',
    },
    'follow.not-streaming': {
      level: 'warning',
      text: 'The standby should be streaming and is not.',
    },
    'follow.demote': {
      level: 'info',
      outcomes: ['warning'],
      text: 'A server that is or may be a primary is stopped because another member holds the leader key.',
    },
    'follow.end-orphans': {
      level: 'info',
      outcomes: ['warning'],
      text: 'Processes that outlived their postmaster are killed before the member rejoins.',
    },
    'follow.restart-standby': {
      level: 'info',
      outcomes: ['info', 'error'],
      text: "A stopped standby is started, unless `pg_rewind` left it on a later timeline than the leader's.",
    },
    'follow.ends-early': {
      level: 'warning',
      text: 'The daemon backs off because the standby keeps exiting shortly after starting.',
    },
    'follow.pause': {
      level: 'warning',
      text: 'The daemon backs off after a failed start, rewind or clone.',
    },
    'follow.become-candidate': {
      level: 'warning',
      text: 'The leader cannot be promoted, so the stopped former primary starts as a standby and becomes a failover candidate.',
    },
    'follow.rejoin': {
      level: 'info',
      outcomes: ['info', 'warning', 'error'],
      waits: true,
      text: 'A stopped server is compared with the leader, then started, rewound, cloned or left for an operator.',
    },
    'follow.parted': {
      level: 'warning',
      outcomes: ['info', 'warning'],
      text: "The standby is stopped because its WAL differs, or may differ, from the leader's under the same timeline number.",
    },
    'follow.diverged': {
      level: 'warning',
      outcomes: ['warning', 'error'],
      text: 'A standby that cannot follow is stopped for a rewind or clone, or reported if neither is allowed.',
    },
    'follow.repair': {
      level: 'warning',
      text: 'A standby with damaged data is cloned again, once the leader has passed a scan.',
    },
    'follow.lost-way': {
      level: 'warning',
      text: 'The standby is restarted because its recovery waits for a timeline or LSN that the leader will not send.',
    },
    'follow.logins-fail': {
      level: 'error',
      text: 'The standby is restarted because it has lost its shared memory files, so that every new login fails.',
    },
    'follow.wal-gone': {
      level: 'error',
      text: 'The standby is stuck because the leader has removed the WAL that it needs.',
    },
    'follow.copy-slots': {
      level: 'info',
      text: 'The standby is restarted to copy logical slots from the primary.',
    },
    'follow.raise': {
      level: 'warning',
      text: "The standby is restarted because replay is paused on a setting that is lower than the primary's.",
    },
    'follow.wait-for-server': {
      level: 'info',
      outcomes: ['info', 'warning'],
      waits: true,
      text: 'The replica waits for PostgreSQL to answer, or forces a hung stop.',
    },
    'replication.end-sender': {
      level: 'info',
      outcomes: ['warning'],
      text: 'A stale walsender is terminated so that its standby can reconnect.',
    },
  },
  'Synchronous replication': {
    'sync.write': {
      level: 'info',
      outcomes: ['info', 'warning'],
      text: 'The leader updates `/sync`, with a warning if `synchronous_standby_names` was changed outside Tenure.',
    },
    'sync.names': { level: 'info', text: 'The leader sets `synchronous_standby_names`.' },
    'sync.end-sender': {
      level: 'info',
      outcomes: ['warning'],
      text: 'A stalled or duplicate walsender is terminated.',
    },
    'lead.door': {
      level: 'info',
      waits: true,
      text: 'A restarted primary rejects clients until its synchronous standbys have all recovered WAL.',
    },
    'lead.sync-hand-over': {
      level: 'warning',
      text: "The leader's PostgreSQL is down, so the key is released to a synchronous standby.",
    },
    'lead.unconfirmed': {
      level: 'info',
      text: 'The new leader reports whether commits with a cancelled synchronous wait survived the failover.',
    },
  },
  'Startup and bootstrap': {
    'start.refused': {
      level: 'info',
      outcomes: [],
      text: 'The daemon exits because another one runs under the same member name.',
    },
    'join.bootstrap': {
      level: 'info',
      text: 'The member tries to acquire `/initialize` and create a new cluster.',
    },
    'join.finish-bootstrap': { level: 'info', text: 'The new cluster is recorded in etcd.' },
    'join.bootstrap-failed': {
      level: 'warning',
      text: 'The member cleans up after its unfinished bootstrap.',
    },
    'join.clone': {
      level: 'info',
      waits: true,
      text: 'An empty data directory is cloned from the leader or a `clonefrom` member.',
    },
    'join.damaged-source': {
      level: 'error',
      text: 'A clone does not begin, because its source has damaged data.',
    },
    'join.no-leader': {
      level: 'info',
      text: 'With no leader, an empty data directory is restored by a `no_leader` replica method.',
    },
    'join.wait-for-leader': {
      level: 'info',
      text: 'A member without data waits for a leader, or for the cluster to be resumed.',
    },
    'join.unreadable': {
      level: 'warning',
      text: 'The data directory cannot be read, so the daemon waits, or exits if it meets an error at startup.',
    },
    'join.unusable-data': {
      level: 'error',
      text: 'PostgreSQL cannot start on the damaged data directory. The member gives up the leader key, and waits to be cloned again.',
    },
    'join.foreign-directory': {
      level: 'error',
      text: 'The data directory is not a PostgreSQL cluster and is left untouched.',
    },
    'join.other-cluster': {
      level: 'error',
      text: 'The data directory has another system identifier, so the daemon exits unless the cluster is paused.',
    },
    'join.lost-directory': {
      level: 'error',
      text: 'PostgreSQL is killed and the leader key released because the data directory is empty.',
    },
    'join.lost-server': {
      level: 'error',
      text: 'A PostgreSQL whose data directory is empty is killed.',
    },
    'join.unheard-key': {
      level: 'warning',
      text: "A member without usable data takes over or deletes a leader key that it won without receiving etcd's reply.",
    },
  },
  'Operator requests': {
    'hand-over.requested': {
      level: 'info',
      text: 'The leader starts a requested switchover or failover.',
    },
    'hand-over.damaged': {
      level: 'warning',
      text: 'A leader with damaged data switches over to a member on which the same places are sound.',
    },
    'hand-over.degraded': {
      level: 'warning',
      text: 'A leader that has a slow disk, is starved of processor time, or lacks the resources for a new login switches over to a standby without that fault.',
    },
    'hand-over.refused': {
      level: 'warning',
      text: 'The leader removes a request that is impossible or has failed.',
    },
    'hand-over.void': {
      level: 'warning',
      text: 'The leader removes a scheduled switchover whose time is invalid or was missed.',
    },
    'hand-over.settled': {
      level: 'info',
      text: 'The new leader removes a request that predates its election.',
    },
    'request.restart': { level: 'info', text: 'A requested restart is started or refused.' },
    'request.scheduled-restart': {
      level: 'info',
      outcomes: ['info', 'warning'],
      text: 'A scheduled restart is started, or dropped with a warning.',
    },
    'request.reinitialize': {
      level: 'info',
      text: 'A requested reinitialization is prepared, started or refused.',
    },
  },
  'Running jobs': {
    'busy.wait': {
      level: 'info',
      text: 'The daemon waits for a job such as a start, clone or promotion.',
    },
    'busy.lost-leadership': {
      level: 'warning',
      text: 'A promotion or a start as primary is aborted because another member acquired the leader key.',
    },
    'busy.source-gone': {
      level: 'warning',
      text: 'A clone or rewind is cancelled because its source has left the cluster.',
    },
    'busy.upstream-gone': {
      level: 'warning',
      text: "A standby's slow start is cancelled so that it can follow the current leader.",
    },
  },
  'Paused cluster': {
    'paused.keep': {
      level: 'info',
      outcomes: ['info', 'warning'],
      text: 'A running primary keeps or acquires the leader key, or warns that it runs without it.',
    },
    'paused.release': {
      level: 'warning',
      text: 'The leader key is released because PostgreSQL is not running as a primary.',
    },
    'paused.finish': {
      level: 'info',
      text: 'The leader completes its promotion, or starts its primary after a failed switchover or restart.',
    },
    'paused.candidate': {
      level: 'info',
      text: 'The candidate named by an operator acquires the leader key, or says why it may not.',
    },
    'paused.rejoin': {
      level: 'info',
      text: 'PostgreSQL is started as a standby after a switchover or reinitialization.',
    },
    'paused.follow': {
      level: 'info',
      outcomes: ['info', 'warning'],
      text: 'A running standby follows its upstream, with a warning if it is not streaming.',
    },
    'paused.wait': { level: 'info', text: 'PostgreSQL is left as it is.' },
  },
  'Daemon shutdown': {
    'leave.finish-job': {
      level: 'info',
      outcomes: ['info', 'warning'],
      text: 'The running job is awaited or cancelled, and an overdue promotion is killed.',
    },
    'leave.paused': {
      level: 'info',
      text: 'The daemon exits without touching PostgreSQL or the leader key because the cluster is paused.',
    },
    'leave.hand-over': {
      level: 'info',
      text: 'The leader stops PostgreSQL and switches over if another member can take over.',
    },
    'leave.sync': {
      level: 'info',
      text: 'A synchronous standby asks to be replaced in `/sync` before it stops.',
    },
    'leave.replaced': {
      level: 'info',
      outcomes: ['warning'],
      text: 'A primary is stopped in immediate mode because another member is the leader.',
    },
    'leave.stop': {
      level: 'info',
      outcomes: ['info', 'warning'],
      text: 'PostgreSQL is stopped, in immediate mode if a fast stop failed or a promotion is pending.',
    },
    'leave.stopped': {
      level: 'info',
      outcomes: ['info', 'warning'],
      text: 'PostgreSQL is stopped, so the daemon kills any leftover processes and exits.',
    },
    'leave.stopped-blind': {
      level: 'warning',
      text: 'PostgreSQL is stopped, and the daemon exits without reaching etcd.',
    },
  },
  'etcd unreachable': {
    'blind.primary': {
      level: 'warning',
      text: 'The primary accepts writes until its confirmed leadership runs out.',
    },
    'blind.demote': {
      level: 'error',
      text: 'The primary is stopped because its leadership was not confirmed in time.',
    },
    'blind.wait': {
      level: 'warning',
      text: 'PostgreSQL is left as it is because it is not known to be a primary, or the cluster is paused.',
    },
    'blind.busy': { level: 'info', waits: true, text: 'The running job continues.' },
    'blind.request': { level: 'warning', text: 'A restart or reinitialization is refused.' },
  },
  'etcd restored or emptied': {
    'lead.backup-key': {
      level: 'warning',
      text: 'A restored leader key that names this member is kept if it is still the leader, and given up otherwise.',
    },
    'follow.backup-key': {
      level: 'warning',
      text: 'A restored leader key of a former leader is deleted.',
    },
    'campaign.outdated-read': {
      level: 'info',
      text: 'Another member reports an election since the last read of etcd, as is common in a switchover. The member reads etcd again.',
    },
    'campaign.new-store': {
      level: 'warning',
      text: 'The race waits until the leader from before the restore can no longer accept writes.',
    },
    'campaign.wiped-store': {
      level: 'warning',
      text: 'The member waits for the primary to restore `/initialize`.',
    },
    'campaign.restore-initialize': {
      level: 'warning',
      text: 'A standby restores `/initialize` because no primary did.',
    },
    'campaign.wait-for-members': {
      level: 'info',
      text: 'A primary waits briefly for members that may be on a later timeline.',
    },
    'campaign.unheard': {
      level: 'warning',
      text: 'The race waits up to one `ttl` for a member that has not reported its LSN.',
    },
  },
  Fallback: {
    none: { level: 'error', text: 'No rule applies, and nothing is changed.' },
  },
} satisfies Readonly<Record<string, Declarations>>;

/** Reported in the status in place of a decision, and not listed in the manual. */
const UNLISTED = {
  'loop.error': { level: 'error', text: 'The HA cycle failed with an unexpected error.' },
} satisfies Declarations;

type Sections = typeof RULES_BY_SUBJECT;

export type RuleId =
  { [S in keyof Sections]: keyof Sections[S] }[keyof Sections] | keyof typeof UNLISTED;

export const RULES: Readonly<Record<RuleId, RuleDeclaration>> = Object.assign(
  {},
  UNLISTED,
  ...Object.values(RULES_BY_SUBJECT),
);
