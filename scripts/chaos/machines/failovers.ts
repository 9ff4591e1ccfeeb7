/** Whether a fault or an operation explains each failover in the cluster's history. No I/O; times are epoch ms. */
import type { FailoverRecord } from '../../../src/protocol/failover-record.ts';

/** A machine whose fault has ended needs this long until its daemon answers again. */
const RETURN_MS = 30_000;

/** A fault or a planned operation. */
interface Cause {
  readonly what: string;
  /** The machines that it stops, stalls or cuts off. */
  readonly machines: readonly string[];
  /** It can cost any machine's primary its lease, which is no reason for a takeover. */
  readonly endsLeases?: boolean;
}

interface Period extends Cause {
  readonly from: number;
  until: number;
}

export interface Judged {
  readonly record: FailoverRecord;
  /** Undefined: there was no fault. */
  readonly explanation: string | undefined;
}

const isTakeover = ({ cause }: FailoverRecord): boolean => cause?.startsWith('takeover:') === true;

export class Failovers {
  readonly #seen = new Set<string>();
  readonly #unjudged: FailoverRecord[] = [];
  readonly #periods: Period[] = [];

  /** The cause begins now, and holds until the next judgement. @returns a function that ends it sooner */
  expect(cause: Cause, now = Date.now()): (now?: number) => void {
    const period = { ...cause, from: now, until: Number.POSITIVE_INFINITY };
    this.#periods.push(period);
    return (end = Date.now()) => {
      period.until = end;
    };
  }

  /** Takes the failovers that are new. Timeline numbers repeat after a rollback, so the time identifies them. */
  add(records: readonly FailoverRecord[]): void {
    for (const record of records) {
      const key = `${record.at} ${record.to}`;
      if (record.kind === 'failover' && !this.#seen.has(key)) this.#unjudged.push(record);
      this.#seen.add(key);
    }
  }

  /** Judges the failovers since the last call. The cluster is healthy again, so the causes explain no later one. */
  judge(): Judged[] {
    const periods = this.#periods.splice(0);
    return this.#unjudged
      .splice(0)
      .map((record) => ({ record, explanation: causeOf(record, periods)?.what }));
  }
}

function causeOf(record: FailoverRecord, periods: readonly Period[]): Cause | undefined {
  const at = Date.parse(record.at ?? '');
  const earlier = periods.filter(({ from }) => from <= at);
  const own = earlier.filter(({ machines }) => machines.includes(record.from ?? ''));
  const beganAt = record.phases.reduce((time, { ms }) => time - ms, at);
  if (isTakeover(record)) return own.find(({ until }) => beganAt <= until + RETURN_MS);
  // Without two of its three machines, etcd has no quorum.
  const lacksQuorum = new Set(earlier.flatMap(({ machines }) => machines)).size > 1;
  return (
    own[0] ?? earlier.find((one) => one.endsLeases || (lacksQuorum && one.machines.length > 0))
  );
}

export function totalsOf(judged: readonly Judged[]): string {
  const counts = (takeovers: boolean): string => {
    const own = judged.filter(({ record }) => isTakeover(record) === takeovers);
    const without = own.filter(({ explanation }) => explanation === undefined).length;
    return `${own.length - without} with a fault, ${without} without`;
  };
  return `takeovers: ${counts(true)}; other failovers: ${counts(false)}`;
}
