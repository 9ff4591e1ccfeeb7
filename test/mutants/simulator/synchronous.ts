/** Mutants of synchronous replication (rules S2, S5). */
import type { Variant } from './variant.ts';

const on = { synchronous: 'on', failsafe: false } as const;
const quorum = { synchronous: 'quorum', standbys: 1, failsafe: false } as const;

export const synchronousVariants: readonly Variant[] = [
  {
    name: 'sync-unconfirmed',
    what: '/sync names a standby before it has confirmed what was acknowledged without it (S5)',
    within: 750,
    kinds: ['node crash', 'daemon crash', 'cut nodes', 'isolate'],
    modes: on,
    edits: [
      {
        find: 'return without(next.voters, holders).length <= next.quorum;',
        replace: 'return without(next.voters, holders).length >= 0;',
      },
    ],
  },
  {
    name: 'names-first',
    what: 'synchronous_standby_names is weakened before /sync is written (S2)',
    within: 750,
    kinds: ['node crash', 'daemon crash', 'cut nodes', 'isolate', 'store slow', 'store lossy'],
    modes: on,
    edits: [
      {
        find: `  const next = upholdsGuarantee(wanted.required, promised)
    ? wanted.required
    : between(promised, wanted.promised);`,
        replace: '  void between;\n  const next = wanted.required;',
      },
      {
        find: '  if (!agreed) {\n    const known',
        replace: '  if (!agreed && sameRequirement(required, wanted.required)) {\n    const known',
      },
    ],
  },
  {
    name: 'vote-while-receiving',
    what: 'a vote counts although its walreceiver still confirms to the former leader (S5)',
    within: 2000,
    slow: true,
    kinds: [
      'cut off store',
      'cut from store',
      'daemon pause',
      'delete leader key',
      'machine pause',
    ],
    modes: quorum,
    edits: [
      {
        find: 'return inRecovery && !receiving && !isAhead',
        replace: 'void receiving;\n    return inRecovery && !isAhead',
      },
    ],
  },
  {
    name: 'strict-emptied',
    what: 'strict mode goes on without any standby (field D40)',
    within: 500,
    kinds: ['node crash', 'isolate', 'cut nodes', 'machine pause'],
    modes: { ...on, strict: true },
    edits: [
      {
        find: 'const { synchronousModeStrict: strict } = observation.settings;',
        replace: 'const strict: boolean = observation.settings.ttlMs < 0;',
      },
    ],
  },
  {
    name: 'anybody-leads',
    what: 'a member that /sync does not name takes part in the race (S5)',
    within: 750,
    kinds: ['node crash', 'isolate', 'cut nodes', 'machine pause', 'kill postmaster'],
    modes: on,
    edits: [
      {
        find: "return view.settings.synchronousMode === 'quorum' ? 'by votes' : 'no';",
        replace: "return view.settings.synchronousMode === 'quorum' ? 'by votes' : 'alone';",
      },
    ],
  },
  {
    name: 'voter-reinitialized',
    what: 'a member that /sync still names is reinitialized (S5)',
    within: 1500,
    slow: true,
    kinds: ['reinitialize'],
    modes: quorum,
    edits: [
      {
        find: "const leaving = withdraw(situation, 'request.reinitialize', 'reinitializing');",
        replace: 'void withdraw;\n  const leaving = null;',
      },
    ],
  },
  {
    name: 'emptied-at-once',
    what: '/sync is emptied although its standby was there a moment ago',
    within: 500,
    kinds: ['kill postmaster', 'cut nodes', 'isolate', 'daemon crash'],
    modes: { ...on, strict: false },
    edits: [
      {
        find: 'return timeoutMs - sinceMs;',
        replace: 'return -timeoutMs;',
      },
    ],
  },
  {
    name: 'switched-on-early',
    what: 'after synchronous mode was switched on, /sync names standbys that lack what was acknowledged before (S5)',
    within: 750,
    kinds: ['synchronous mode', 'cut nodes', 'kill postmaster', 'node crash'],
    modes: { synchronous: 'off', failsafe: false },
    edits: [
      {
        find: 'return without(next.voters, holders).length <= next.quorum;',
        replace: 'return without(next.voters, holders).length >= 0;',
      },
    ],
  },
  {
    name: 'uncounted-waits',
    what: 'commits that were cancelled while they waited are not published (P2)',
    within: 250,
    kinds: ['waits cancelled'],
    modes: on,
    edits: [
      {
        find: 'const count = (former?.count ?? 0) + givenUp.length;',
        replace: 'const count = (former?.count ?? 0) + 0 * givenUp.length;',
      },
    ],
  },
  {
    name: 'never-synchronous',
    what: 'synchronous mode is on, and no standby is ever asked to confirm',
    within: 25,
    modes: { ...on, strict: false },
    edits: [
      {
        find: 'if (able.length === 0) return withoutStandbys(situation, sql);',
        replace: 'if (able.length >= 0) return withoutStandbys(situation, sql);',
      },
    ],
  },
  {
    name: 'one-is-enough',
    what: 'synchronous_node_count is 2, and commits wait for one standby',
    within: 25,
    modes: { ...on, strict: false, standbys: 2 },
    edits: [
      {
        find: 'able.slice(0, settings.synchronousNodeCount)',
        replace: 'able.slice(0, 1)',
      },
    ],
  },
  {
    name: 'names-stay',
    what: 'commits go on waiting for standbys when synchronous mode was switched off',
    within: 50,
    kinds: ['synchronous mode', 'node crash', 'switchover'],
    modes: { synchronous: 'off', failsafe: false },
    edits: [
      {
        find: '  if (sql.synchronousStandbyNames === own || inForce?.ofUser === true) return null;\n',
        replace: '  if (inForce?.ofUser !== false || own !== null) return null;\n',
      },
    ],
  },
];
