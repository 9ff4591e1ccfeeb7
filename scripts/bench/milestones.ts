/** The log lines that an outage, a bootstrap or a return consists of, in the words of either daemon. */

/** The role of a node in a round. */
export type Who = 'old leader' | 'new leader' | 'other';

/** A line, or a line that counts only after another one. */
export type Milestone = RegExp | readonly [after: RegExp, line: RegExp];

export const MILESTONES: Readonly<Record<Who, Readonly<Record<string, Milestone>>>> = {
  'old leader': {
    'daemon: has the request': /hand-over\.requested|leave\.hand-over|received switchover request/i,
    'PostgreSQL: checkpoint while serving is done': [
      /checkpoint starting: (?!shutdown).*(force|immediate)/,
      /checkpoint complete/,
    ],
    'daemon: stops PostgreSQL': /handover .* in progress: stopping|demoting self/i,
    'PostgreSQL: told to stop': /received fast shutdown request/,
    'PostgreSQL: sessions are terminated': /LOG:\s+shutting down/,
    'PostgreSQL: shutdown checkpoint begins': /checkpoint starting: shutdown/,
    'PostgreSQL: shutdown checkpoint is done': [
      /checkpoint starting: shutdown/,
      /checkpoint complete/,
    ],
    'daemon: waits for the candidate to receive all WAL': /in progress: waiting for a candidate/,
    'PostgreSQL: is shut down': /database system is shut down/,
    'daemon: the lease is released': /released the lease|leader key released/i,
    'daemon: starts': /Tenure .*, process \d+|Selected new etcd/,
    'PostgreSQL: sessions notice the crash': /unexpected postmaster exit/,
    'daemon: decides to start PostgreSQL':
      /\[lead\.(?!steady)|\[follow\.(?!steady)|starting primary after failure|starting as a (readonly|secondary)/,
    'daemon: rewinds': /rewind .* in progress|running pg_rewind/,
    'daemon: has rewound': /rewound to|pg_rewind exit code=0/,
    'PostgreSQL: starts': /LOG:\s+starting PostgreSQL/,
    'PostgreSQL: recovery begins': /redo starts at/,
    'PostgreSQL: takes connections': /ready to accept (read-only )?connections/,
    'PostgreSQL: streams': /started streaming WAL/,
    'daemon: PostgreSQL is up': /PostgreSQL is up as|establishing a new patroni connection/,
  },
  'new leader': {
    'PostgreSQL: replication has ended':
      /replication terminated by primary|could not receive data from WAL stream/,
    'daemon: asks the other members': /got response from/i,
    'daemon: takes the lease':
      /acquiring the leader key for timeline|taking the lease with timeline|promoted self to leader by acquiring/,
    'daemon: the promotion is recorded': /promote to timeline \d+ in progress/,
    'PostgreSQL: told to promote': /received promote request/,
    'PostgreSQL: new timeline chosen': /selected new timeline ID/,
    'PostgreSQL: recovery is complete': /archive recovery complete/,
    'PostgreSQL: takes writes': [
      /selected new timeline ID|database system was shut down/,
      /ready to accept connections/,
    ],
    'daemon: the promotion is complete':
      /promote to timeline \d+: promoted|cleared rewind state after becoming the leader/,
    'daemon: starts': /Tenure .*, process \d+|Selected new etcd/,
    'daemon: has the initialize key':
      /bootstrap {1,2}in progress|trying to bootstrap a new cluster/,
    'initdb: begins': /in progress: initdb|files belonging to/,
    'PostgreSQL: starts': /LOG:\s+starting PostgreSQL/,
    'daemon: bootstrapped': /initialized with system identifier|initialized a new cluster/,
  },
  other: {
    'daemon: clones': /\[join\.clone\]|trying to bootstrap from leader/,
    'daemon: cloned': /replica has been created/,
    'PostgreSQL: starts': /LOG:\s+starting PostgreSQL/,
    'PostgreSQL: streams': /started streaming WAL/,
  },
};
