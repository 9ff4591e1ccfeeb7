/** npm run drill: the demo's faults, one after another, with a row of a table for each. */
import { flag, number, oneOf, parseOptions } from '../../lib/options.ts';
import { clusterOptions, demoCluster, SHORT_TTL } from '../../lib/settings.ts';
import { table } from '../../lib/table.ts';
import { DRIVER_OPTIONS, type Preset } from '../preset.ts';
import type { Case, Round } from '../round.ts';

const FAILOVER = { until: 'the successor writes' } as const;
/** A second's worth. */
const ROWS_AROUND = 60;

const CASES: readonly Case[] = [
  {
    title: "kill -9 of the primary's postmaster",
    kind: 'postmaster killed',
    lasts: 0,
    expects: ['no loss of received rows'],
  },
  {
    title: 'kill -9 of its daemon and PostgreSQL',
    kind: 'node killed',
    lasts: FAILOVER,
    expects: ['no loss of received rows'],
  },
  {
    title: 'SIGTERM of its daemon',
    kind: 'daemon terminated',
    lasts: FAILOVER,
    expects: ['no loss'],
  },
  {
    title: 'kill -9 of its daemon alone',
    kind: 'daemon killed',
    lasts: 0,
    expects: ['no loss of received rows', 'same server unless failed over'],
  },
  {
    title: 'kill -9 of its daemon, which stays away',
    kind: 'daemon killed',
    lasts: FAILOVER,
    expects: ['no loss of received rows'],
  },
  {
    title: 'switchover through PgBouncer',
    kind: 'switchover',
    lasts: 0,
    pooled: true,
    expects: ['no loss', 'no failed statement'],
  },
];

export function drill(args: readonly string[]): Preset {
  const numbers = CASES.map((_, index) => index + 1);
  const options = parseOptions('npm run drill --', args, {
    json: flag('print the results as JSON'),
    only: oneOf('N', numbers, `inject only fault number N (1–${CASES.length})`),
    deadline: number('seconds allowed for the failover, and again for the recovery (default 60)'),
    ...clusterOptions(SHORT_TTL),
    ...DRIVER_OPTIONS,
  });
  const { only, daemon, deadline = 60 } = options;
  // Another daemon is not expected to pause PgBouncer.
  const chosen = CASES.filter(({ pooled }, index) =>
    only === undefined ? !(daemon && pooled) : index + 1 === only,
  );
  return {
    title: 'drill',
    label: 'drill',
    options,
    setup: {
      mode: daemon ? 'asynchronous' : 'quorum',
      cluster: demoCluster({ ttl: SHORT_TTL, ...options }),
      deadlineMs: deadline * 1000,
    },
    cases: () => chosen.map((one) => ({ ...one, rowsAround: ROWS_AROUND, comparesNodes: true })),
    summary: (rounds) =>
      options.json ? [JSON.stringify(rounds.map(resultOf), null, 2)] : tableOf(rounds),
  };
}

const resultOf = (round: Round) => ({
  ...round,
  /** From the fault, or from the start of the old primary's daemon. Null: it stayed primary. */
  streamsAgainMs: round.newLeader === round.oldLeader ? null : round.healedMs,
  failures: round.violations,
});

function tableOf(rounds: readonly Round[]): string[] {
  const head = ['fault', 'outage', 'acknowledged', 'failed', 'lost', 'leader', 'recovered'];
  const rows = rounds.map(({ oldLeader, newLeader, healedMs, ...one }) => [
    one.fault,
    `${one.outageMs} ms`,
    ...[one.acknowledged, one.failedStatements, one.lost].map(String),
    newLeader === oldLeader ? `${newLeader} (unchanged)` : `${oldLeader} → ${newLeader}`,
    healedMs === null ? 'no' : `after ${(healedMs / 1000).toFixed(2)} s`,
  ]);
  return ['', ...table([head, ...rows], [1, 2, 3, 4]), ''];
}
