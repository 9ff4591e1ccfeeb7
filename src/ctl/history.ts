/** `history`: the rows of `/history`, with what `tenure/failovers` has recorded about each. */
import { z } from 'zod';
import { parseJson } from '../core/model/input-limits.ts';
import type { Session } from '../procedures/session.ts';
import { lossOf } from '../protocol/failover-loss.ts';
import { type FailoverRecord, totalMs } from '../protocol/failover-record.ts';
import { failoverRecord } from '../protocol/status-schemas.ts';
import { type Format, printRows } from './formats.ts';
import type { Column } from './table.ts';

const PATRONI_COLUMNS: readonly Column[] = [
  { title: 'TL', right: true },
  { title: 'LSN', right: true },
  { title: 'Reason' },
  { title: 'Timestamp' },
  { title: 'New Leader' },
];

type RecordColumn = Column & { readonly cell: (record: FailoverRecord) => unknown };

const FOR_PEOPLE: readonly RecordColumn[] = [
  { title: 'Duration', right: true, cell: ({ phases }) => secondsText(totalMs(phases)) },
  { title: 'Lost', cell: (record) => lossOf(record).brief },
];

const FOR_PROGRAMS: readonly RecordColumn[] = [
  { title: 'Duration ms', cell: ({ phases }) => totalMs(phases) },
  { title: 'Lost', cell: (record) => lossOf(record).brief },
  { title: 'Lost bytes', cell: ({ bytesLost }) => bytesLost },
  { title: 'Lost commits', cell: lostCommits },
];

export async function history({ store, terminal }: Session, format: Format): Promise<void> {
  const entries = (await store.read()).history ?? [];
  const records = recordsIn(store.failovers?.value ?? null);
  // Scripts read tsv by position, so it keeps exactly the columns of patronictl.
  const hasMore = records.length > 0 && format !== 'tsv';
  const more = hasMore ? (format === 'pretty' ? FOR_PEOPLE : FOR_PROGRAMS) : [];
  const rows = entries.map(({ timeline, switchLsn, reason, at = '', leader = '' }) => {
    const record = records.find((one) => one.parent === timeline && one.switchLsn === switchLsn);
    const cells = more.map(({ cell }) => record && cell(record));
    return [timeline, switchLsn, (record && causeOf(record)) ?? reason, at, leader, ...cells];
  });
  printRows(terminal, format, [...PATRONI_COLUMNS, ...more], rows);
}

/** A promotion by Patroni has no record. */
function recordsIn(value: string | null) {
  const record = failoverRecord().extend({ parent: z.number(), switchLsn: z.number() });
  const stored = z.object({ records: z.array(record) }).safeParse(parseJson(value ?? '{}'));
  return stored.data?.records ?? [];
}

/** `/history` keeps PostgreSQL's reason, which is the same for every promotion. */
function causeOf({ kind, cause }: FailoverRecord): string | null {
  if (kind === 'unknown' || cause?.startsWith(kind)) return cause;
  return cause ? `${kind}: ${cause}` : kind;
}

const secondsText = (ms: number | null): string =>
  ms === null ? 'unknown' : `${(ms / 1000).toFixed(1)} s`;

function lostCommits(record: FailoverRecord): number | null {
  return lossOf(record).state === 'unknown' ? null : (record.discarded?.commits ?? 0);
}
