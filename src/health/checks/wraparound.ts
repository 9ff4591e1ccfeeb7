/** Databases that VACUUM fails to freeze, and what holds it back. Standbys have the primary's ages. */

import { durationText } from '../../base/time-left.ts';
import { slotName } from '../../core/model/names.ts';
import type { Limits } from '../../protocol/resources.ts';
import { type Facts, need, type Results, type Step, statusOf, step } from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import { literal, psql, signalSql } from '../remedies.ts';
import { endPrepared } from './prepared-transactions.ts';
import { releaseSlot } from './slots.ts';

export const WRAPAROUND_FINDINGS: FindingKinds = {
  'wraparound.multixact': { cluster: true },
  'wraparound.xid': { cluster: true },
};

const LIMIT = 2 ** 31;
const ERROR_AGE = 1_500_000_000;
/** How far a database may be past the age at which autovacuum starts to freeze it. */
const MOST_OVERDUE = 300_000_000;
const COUNTERS = { xid: 'transaction ID', multixact: 'multixact ID' } as const;

type Counter = keyof typeof COUNTERS;
type Horizon = Limits['horizons'][number];
interface Cause {
  readonly text: string;
  readonly remedy: readonly Step[];
}

export function* checkWraparound(facts: Facts): Results {
  const status = yield* need(null, facts.status);
  if (status === null) return;
  const leader = status.members.find(({ name }) => name === status.leader?.name);
  const limits = leader?.resources?.limits;
  if (!leader || !limits)
    return yield {
      member: leader?.name ?? null,
      reason: leader?.stale ?? 'no primary reports the ages of its databases',
    };
  yield* checkCounter(facts, leader.name, limits, 'xid');
  yield* checkCounter(facts, leader.name, limits, 'multixact');
}

function* checkCounter(facts: Facts, primary: string, limits: Limits, counter: Counter): Results {
  const forced = limits.freezeAge[counter];
  const threshold = Math.min(2 * forced, forced + MOST_OVERDUE, ERROR_AGE);
  const databases = limits.oldDatabases
    .filter((one) => one[counter] >= threshold)
    .sort((a, b) => b[counter] - a[counter]);
  const [oldest] = databases;
  if (oldest === undefined) return;
  // Only open transactions keep multixacts, and PostgreSQL does not show how many.
  const holds = ({ kind, age, openSeconds }: Horizon): boolean =>
    counter === 'xid'
      ? age >= threshold / 2
      : (kind === 'transaction' || kind === 'prepared') &&
        (age >= threshold / 4 || (openSeconds ?? 0) >= 3600);
  const causes = limits.horizons.filter(holds).map((one) => causeOf(facts, primary, one));
  const why =
    causes.length > 0
      ? `VACUUM is held back by ${causes.map(({ text }) => text).join('; ')}.`
      : 'No transaction or slot holds VACUUM back now: autovacuum has not finished or fails, or a session keeps an old temporary table.';
  const vacuums = databases.map(({ name, allowsConnections }) =>
    allowsConnections
      ? step(`Vacuum database ${name} on ${primary}`, psql(facts, primary, ['VACUUM'], name))
      : step(`Wait for autovacuum to process ${name}, which allows no connections.`),
  );
  const age = oldest[counter];
  yield {
    id: `wraparound.${counter}`,
    severity: age >= ERROR_AGE ? 'error' : 'warning',
    member: null,
    problem: `The oldest ${COUNTERS[counter]} of database ${oldest.name} has the age ${age}, ${Math.floor((100 * age) / LIMIT)}% of the way to wraparound, although autovacuum starts to freeze at ${forced}. ${why}`,
    impact: `Shortly before wraparound, PostgreSQL refuses every command that needs a new ${COUNTERS[counter]}. A failover does not help.`,
    remedy:
      statusOf(facts, primary)?.role === 'standby_leader'
        ? [step('Run VACUUM on the remote primary, after ending what holds it back there.')]
        : [...causes.flatMap(({ remedy }) => remedy), ...vacuums],
  };
}

function causeOf(facts: Facts, member: string, horizon: Horizon): Cause {
  const { kind, name, pid, database, age, openSeconds } = horizon;
  const open = `in database ${database}, open for ${durationText(openSeconds ?? 0)}`;
  if (kind === 'transaction')
    return {
      text: `the transaction of process ${pid}${name && ` (${name})`} on ${member}, ${open}`,
      remedy: [
        step(
          `End that session on ${member}, which rolls its transaction back`,
          psql(facts, member, [signalSql('pg_terminate_backend', horizon)]),
        ),
      ],
    };
  if (kind === 'prepared')
    return {
      text: `the prepared transaction ${literal(name)} ${open}`,
      remedy: [endPrepared(facts, member, name, database)],
    };
  // A standby's feedback shows in its slot or its walsender, but the cause is on the standby.
  const members = facts.status.known ? facts.status.value.members : [];
  const standby = members.find(
    (one) => slotName(one.name) === slotName(name) && one.replication?.upstream === member,
  );
  const there = standby?.resources?.limits?.horizons.find(
    (one) => one.kind === 'transaction' && one.age >= age / 2,
  );
  if (standby && there) {
    const { text, remedy } = causeOf(facts, standby.name, there);
    return { text: `${text}, through hot_standby_feedback`, remedy };
  }
  if (kind === 'slot' && !standby)
    return { text: `replication slot ${name}`, remedy: releaseSlot(facts, member, name) };
  const other = standby?.name ?? name;
  return {
    text: `the hot_standby_feedback of standby ${other}`,
    remedy: [step(`On ${other}, look for old transactions, old slots and a delayed replay.`)],
  };
}
