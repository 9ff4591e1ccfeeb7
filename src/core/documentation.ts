/** The source of docs/reference/rules.md. The daemon does not import it. */
import { isWait, type LogLevel, levelOf } from './log-level.ts';

/** `levels` is stated where the id alone does not determine the log level. */
type Entry = string | { readonly text: string; readonly levels: readonly LogLevel[] };

export const RULES_BY_SUBJECT: Readonly<Record<string, Readonly<Record<string, Entry>>>> = {
  Leader: {
    'lead.steady': "The primary holds the leader key and maintains the cluster's keys and slots.",
    'lead.take-over':
      "The leader key of this member's previous run, or of a stopped Patroni on this node, is moved to the current lease.",
    'lead.foreign-lease':
      'The leader key names this member under an unknown lease, so the daemon waits for it to expire.',
    'lead.unproven': 'The leader waits for a confirmed lease renewal before it acts.',
    'lead.promote': 'The standby that holds the leader key is promoted to a reserved timeline.',
    'lead.pre-promote': '`pre_promote` refused the promotion, so the leader key is released.',
    'lead.promote-hangs':
      'The promotion has made no progress for `tenure.hang_timeout`, so PostgreSQL is killed and the leader key is released.',
    'lead.promote-failed':
      'The promotion or a step before it failed three times, or for 2 s; the leader key is released if another member can take over.',
    'lead.start-then-promote':
      "The leader's stopped PostgreSQL is started as a standby so that it can be promoted.",
    'lead.wait-for-server': {
      text: 'The leader waits for PostgreSQL to answer, forces a hung stop, or releases the key if its data directory is incomplete.',
      levels: ['info', 'warning'],
    },
    'promotion.over': {
      text: 'PostgreSQL is killed because the leader key was lost while a promotion was pending.',
      levels: ['warning'],
    },
  },
  Takeover: {
    'takeover.vote':
      'A synchronous standby that cannot reach the leader disconnects from it and publishes its LSN as a vote. The other standbys do so once enough have voted.',
    'takeover.fast-forward':
      'The best candidate streams the WAL that it lacks from another voter before it takes the leader key.',
    'takeover.wait':
      'The standby stays disconnected while votes are missing or another candidate is better.',
    'takeover.acquire':
      'With enough votes, the standby replaces the leader key before its lease expires and is promoted.',
    'takeover.withdraw': 'The standby deletes its vote before it reconnects or does other work.',
    'takeover.unavailable':
      'The leader is unreachable, but a condition of a takeover does not hold, so failover waits for the lease.',
    'takeover.deposed': 'The old primary is stopped immediately after a takeover.',
  },
  'Standby cluster': {
    'standby.bootstrap': {
      text: 'With no leader, a member without data clones the remote cluster or restores a backup.',
      levels: ['info', 'warning'],
    },
    'standby.initialize': 'A member with data records the system identifier in `/initialize`.',
    'standby.lead': {
      text: "The standby leader follows the remote cluster and maintains the cluster's keys and slots, or reports why it cannot.",
      levels: ['info', 'warning', 'error'],
    },
    'standby.take-over': {
      text: "The leader key of this member's previous run is taken over, or left to expire if its lease is unknown.",
      levels: ['info', 'warning'],
    },
    'standby.give-up':
      'The standby leader releases the leader key because its PostgreSQL cannot run.',
    'standby.start': {
      text: 'A stopped member is started as a standby, after a rewind or clone if it has diverged.',
      levels: ['info', 'warning'],
    },
    'standby.diverged': {
      text: "A standby that cannot reach the remote cluster's timeline is stopped for a repair, or needs an operator.",
      levels: ['warning', 'error'],
    },
    'standby.catch-up':
      'A member that lacks the WAL to start or to be elected streams it from the remote cluster.',
    'standby.bypass':
      'A replica that gets no WAL from the standby leader catches up from the remote primary.',
    'standby.raise':
      'The standby leader is restarted because a parameter is lower than on the remote primary.',
    'standby.demote': {
      text: 'The primary is shut down because `standby_cluster` is set. A pause defers this.',
      levels: ['info', 'warning'],
    },
    'standby.demoted': "The end of the former primary's WAL is published in `tenure/demotion`.",
    'standby.unknown-config':
      'A member of a standby cluster is not promoted while `/config` is missing or unreadable.',
  },
  'Leader failures': {
    'lead.restart-in-place': "The leader's stopped PostgreSQL is started again as the primary.",
    'lead.pause':
      'The leader backs off after failed starts, because no other member can take over.',
    'lead.give-up':
      'The leader key is released because the start failed or `primary_start_timeout` passed.',
    'lead.crash-loop':
      'The leader key is released because PostgreSQL is down after repeated crashes.',
    'lead.crash-loop-switchover':
      'A primary that has recovered from repeated crashes switches over.',
    'lead.older-data':
      "The leader key is released because the data directory is an older copy than a standby's.",
    'lead.hung':
      'An unresponsive PostgreSQL is killed, and the leader key is released if another member can take over.',
    'lead.stuck':
      'PostgreSQL is killed and the leader key released because the primary stays down without progress.',
    'lead.disk-hangs':
      'PostgreSQL is killed and the leader key released because writes to the data disk hang.',
    'lead.unreadable':
      'PostgreSQL is killed and the leader key released because the data directory is unusable.',
    'lead.watchdog': 'The leader steps down because its required watchdog cannot be used.',
  },
  'Leader race': {
    'campaign.race':
      'The standby acquires the free leader key and is promoted, or says why it may not.',
    'campaign.keep':
      'A running primary acquires the free leader key, or is demoted if its deadline passed or its watchdog failed.',
    'campaign.stale-primary': {
      text: 'A primary without the leader key is stopped because there is a later timeline or another primary.',
      levels: ['warning'],
    },
    'campaign.no-lease': 'The member waits for a lease from etcd.',
    'campaign.failsafe':
      'The member stays out of the race because it agreed that the primary continues in failsafe mode.',
    'campaign.vanished-lease':
      'Failover waits because the leader key disappeared while its holder may still accept writes.',
    'campaign.still-paused':
      'Failover waits up to one `ttl` for a last leader that may still be paused.',
    'campaign.backoff':
      'The standby delays the leader race for up to `primary_race_backoff` while WAL still arrives.',
    'campaign.fast-forward':
      'The best candidate streams the WAL that it lacks from a standby that is ahead but should not lead.',
    'campaign.promise':
      'The standby disconnects from the old primary so that its quorum vote counts.',
    'campaign.stand-still':
      'A standby that is behind disconnects from the old primary so that LSNs can be compared.',
    'campaign.pre-promote':
      'The member stays out of the race for a while after `pre_promote` refused.',
    'campaign.end-orphans': {
      text: 'Processes that outlived their postmaster are killed before the race.',
      levels: ['warning'],
    },
    'campaign.start-standby':
      'A stopped PostgreSQL is started as a standby to join the race, or the daemon says why not.',
    'campaign.wait-for-server': {
      text: 'The member waits for PostgreSQL to answer, and stops it if it may be a primary without the leader key.',
      levels: ['info', 'warning'],
    },
  },
  Replica: {
    'follow.steady': 'The standby follows the leader or its `replicatefrom` member.',
    'follow.disk-full':
      'The standby cannot stream because its WAL disk is full. It tries once a minute, and as soon as there is space.',
    'follow.replaying':
      'The standby cannot connect until it has replayed its local WAL. If commits wait for it, queries that block replay are terminated after a second.',
    'follow.not-streaming': 'The standby should be streaming and is not.',
    'follow.demote': {
      text: 'A server that is or may be a primary is stopped because another member holds the leader key.',
      levels: ['warning'],
    },
    'follow.end-orphans': {
      text: 'Processes that outlived their postmaster are killed before the member rejoins.',
      levels: ['warning'],
    },
    'follow.restart-standby': {
      text: "A stopped standby is started, unless `pg_rewind` left it on a later timeline than the leader's.",
      levels: ['info', 'error'],
    },
    'follow.ends-early':
      'The daemon backs off because the standby keeps exiting shortly after starting.',
    'follow.pause': 'The daemon backs off after a failed start, rewind or clone.',
    'follow.rejoin': {
      text: 'A stopped server is compared with the leader, then started, rewound, cloned or left for an operator.',
      levels: ['info', 'warning', 'error'],
    },
    'follow.parted': {
      text: "The standby is stopped because its WAL differs, or may differ, from the leader's under the same timeline number.",
      levels: ['info', 'warning'],
    },
    'follow.diverged': {
      text: 'A standby that cannot follow is stopped for a rewind or clone, or reported if neither is allowed.',
      levels: ['warning', 'error'],
    },
    'follow.lost-way':
      'The standby is restarted because its recovery waits for a timeline or LSN that the leader will not send.',
    'follow.wal-gone': 'The standby is stuck because the leader has removed the WAL that it needs.',
    'follow.copy-slots': 'The standby is restarted to copy logical slots from the primary.',
    'follow.raise':
      "The standby is restarted because replay is paused on a setting that is lower than the primary's.",
    'follow.wait-for-server': {
      text: 'The replica waits for PostgreSQL to answer, or forces a hung stop.',
      levels: ['info', 'warning'],
    },
    'replication.end-sender': {
      text: 'A stale walsender is terminated so that its standby can reconnect.',
      levels: ['warning'],
    },
  },
  'Synchronous replication': {
    'sync.write': {
      text: 'The leader updates `/sync`, with a warning if `synchronous_standby_names` was changed outside Tenure.',
      levels: ['info', 'warning'],
    },
    'sync.names': 'The leader sets `synchronous_standby_names`.',
    'sync.end-sender': {
      text: 'A stalled or duplicate walsender is terminated.',
      levels: ['warning'],
    },
    'lead.door':
      'A restarted primary rejects clients until its synchronous standbys have all recovered WAL.',
    'lead.sync-hand-over':
      "The leader's PostgreSQL is down, so the key is released to a synchronous standby.",
    'lead.unconfirmed':
      'The new leader reports whether commits with a cancelled synchronous wait survived the failover.',
  },
  'Startup and bootstrap': {
    'start.refused': {
      text: 'The daemon exits because another one runs under the same member name.',
      levels: [],
    },
    'join.bootstrap': 'The member tries to acquire `/initialize` and create a new cluster.',
    'join.finish-bootstrap': 'The new cluster is recorded in etcd.',
    'join.bootstrap-failed': 'The member cleans up after its unfinished bootstrap.',
    'join.clone': 'An empty data directory is cloned from the leader or a `clonefrom` member.',
    'join.no-leader':
      'With no leader, an empty data directory is restored by a `no_leader` replica method.',
    'join.wait-for-leader':
      'A member without data waits for a leader, or for the cluster to be resumed.',
    'join.unreadable':
      'The data directory cannot be read, so the daemon waits, or exits if it meets an error at startup.',
    'join.foreign-directory':
      'The data directory is not a PostgreSQL cluster and is left untouched.',
    'join.other-cluster':
      'The data directory has another system identifier, so the daemon exits unless the cluster is paused.',
    'join.lost-directory':
      'PostgreSQL is killed and the leader key released because the data directory is empty.',
    'join.lost-server': 'A PostgreSQL whose data directory is empty is killed.',
    'join.unheard-key':
      "A member without usable data takes over or deletes a leader key that it won without receiving etcd's reply.",
  },
  'Operator requests': {
    'hand-over.requested': 'The leader starts a requested switchover or failover.',
    'hand-over.refused': 'The leader removes a request that is impossible or has failed.',
    'hand-over.void':
      'The leader removes a scheduled switchover whose time is invalid or was missed.',
    'hand-over.settled': 'The new leader removes a request that predates its election.',
    'request.restart': 'A requested restart is started or refused.',
    'request.scheduled-restart': {
      text: 'A scheduled restart is started, or dropped with a warning.',
      levels: ['info', 'warning'],
    },
    'request.reinitialize': 'A requested reinitialization is prepared, started or refused.',
  },
  'Running jobs': {
    'busy.wait': 'The daemon waits for a job such as a start, clone or promotion.',
    'busy.lost-leadership':
      'A promotion or a start as primary is aborted because another member acquired the leader key.',
    'busy.source-gone': 'A clone or rewind is cancelled because its source has left the cluster.',
    'busy.upstream-gone':
      "A standby's slow start is cancelled so that it can follow the current leader.",
  },
  'Paused cluster': {
    'paused.keep': {
      text: 'A running primary keeps or acquires the leader key, or warns that it runs without it.',
      levels: ['info', 'warning'],
    },
    'paused.release': 'The leader key is released because PostgreSQL is not running as a primary.',
    'paused.finish':
      'The leader completes its promotion, or starts its primary after a failed switchover or restart.',
    'paused.candidate':
      'The candidate named by an operator acquires the leader key, or says why it may not.',
    'paused.rejoin': 'PostgreSQL is started as a standby after a switchover or reinitialization.',
    'paused.follow': {
      text: 'A running standby follows its upstream, with a warning if it is not streaming.',
      levels: ['info', 'warning'],
    },
    'paused.wait': 'PostgreSQL is left as it is.',
  },
  'Daemon shutdown': {
    'leave.finish-job': {
      text: 'The running job is awaited or cancelled, and an overdue promotion is killed.',
      levels: ['info', 'warning'],
    },
    'leave.paused':
      'The daemon exits without touching PostgreSQL or the leader key because the cluster is paused.',
    'leave.hand-over':
      'The leader stops PostgreSQL and switches over if another member can take over.',
    'leave.sync': 'A synchronous standby asks to be replaced in `/sync` before it stops.',
    'leave.replaced': {
      text: 'A primary is stopped in immediate mode because another member is the leader.',
      levels: ['warning'],
    },
    'leave.stop': {
      text: 'PostgreSQL is stopped, in immediate mode if a fast stop failed or a promotion is pending.',
      levels: ['info', 'warning'],
    },
    'leave.stopped': {
      text: 'PostgreSQL is stopped, so the daemon kills any leftover processes and exits.',
      levels: ['info', 'warning'],
    },
    'leave.stopped-blind': 'PostgreSQL is stopped, and the daemon exits without reaching etcd.',
  },
  'etcd unreachable': {
    'blind.primary': 'The primary accepts writes until its confirmed leadership runs out.',
    'blind.demote': 'The primary is stopped because its leadership was not confirmed in time.',
    'blind.wait':
      'PostgreSQL is left as it is because it is not known to be a primary, or the cluster is paused.',
    'blind.busy': 'The running job continues.',
    'blind.request': 'A restart or reinitialization is refused.',
  },
  'etcd restored or emptied': {
    'lead.backup-key':
      'A restored leader key that names this member is kept if it is still the leader, and given up otherwise.',
    'follow.backup-key': 'A restored leader key of a former leader is deleted.',
    'campaign.new-store': {
      text: 'The race waits until the leader from before the restore can no longer accept writes. INFO: the last read of etcd may only be outdated.',
      levels: ['info', 'warning'],
    },
    'campaign.wiped-store': 'The member waits for the primary to restore `/initialize`.',
    'campaign.restore-initialize': 'A standby restores `/initialize` because no primary did.',
    'campaign.wait-for-members':
      'A primary waits briefly for members that may be on a later timeline.',
    'campaign.unheard':
      'The race waits up to one `ttl` for a member that has not reported its LSN.',
  },
  Fallback: {
    none: 'No rule applies, and nothing is changed.',
  },
};

const INTRODUCTION = `# Rules

<!-- Generated from src/core/documentation.ts by scripts/build/generate-docs.ts. -->

In each HA cycle the first rule that applies decides what the daemon does. When the rule or its
reason changes, the daemon logs the reason, followed by the rule id in brackets:

    no action. I am (node1), the leader with the lock [lead.steady]

Match on rule ids in alerts and scripts: the wording of a reason can change. Where several levels
are listed, the outcome determines the level. A rule marked † also logs a \`still waiting\` WARNING
when the wait lasts.
`;

export function documentedLevels(rule: string, entry: Entry): readonly LogLevel[] {
  return typeof entry === 'string' ? [levelOf({ rule, steps: [] })] : entry.levels;
}

function row([rule, entry]: readonly [string, Entry]): string {
  const levels = documentedLevels(rule, entry).join(', ').toUpperCase() || 'exit message';
  const mark = isWait({ rule, steps: [] }) ? ' †' : '';
  return `| \`${rule}\` | ${levels}${mark} | ${typeof entry === 'string' ? entry : entry.text} |\n`;
}

export function rulesMarkdown(): string {
  const sections = Object.entries(RULES_BY_SUBJECT).map(
    ([subject, entries]) =>
      `## ${subject}\n\n| Rule | Level | Meaning |\n|---|---|---|\n${Object.entries(entries).map(row).join('')}`,
  );
  return [INTRODUCTION, ...sections].join('\n');
}
