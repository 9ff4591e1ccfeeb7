/** HAProxy's answer to `show stat`. */
import { clock } from '../../base/clock.ts';
import { hostOf, type Layout } from '../layout.ts';
import { askHaproxy } from './socket.ts';

/** A frontend, a backend or a server. The keys are HAProxy's names for the columns. */
export interface StatisticsRow {
  readonly pxname: string;
  readonly svname: string;
  readonly status: string;
  readonly weight: string;
  readonly scur: number;
  readonly stot: number;
  readonly lastchg: number;
  readonly check_status: string;
  readonly last_chk: string;
  /** A server's address, without its port. */
  readonly host: string;
}

export interface Statistics {
  /** When they were read, in monotonic ms. */
  readonly at: number;
  readonly rows: readonly StatisticsRow[];
}

/** A value is quoted if it contains a comma. */
const VALUE = /("(?:[^"]|"")*"|[^,]*)(?:,|$)/g;

export function statisticsOf([heading = '', ...lines]: readonly string[], at: number): Statistics {
  const columns = heading.replace(/^# /, '').split(',');
  const rows = lines.map((line): StatisticsRow => {
    const values = line.includes('"')
      ? [...line.matchAll(VALUE)].map(([, value]) => value)
      : line.split(',');
    const column = (name: string): string => values[columns.indexOf(name)] ?? '';
    return {
      pxname: column('pxname'),
      svname: column('svname'),
      status: column('status'),
      weight: column('weight'),
      scur: Number(column('scur')),
      stot: Number(column('stot')),
      lastchg: Number(column('lastchg')),
      // The star marks a check that is being repeated.
      check_status: column('check_status').replace(/^\* /, ''),
      last_chk: column('last_chk'),
      host: column('addr') && hostOf(`http://${column('addr')}`),
    };
  });
  return { at, rows };
}

/** Leaves out the servers in maintenance, among them the unused slots. */
export async function readStatistics(layout: Layout, timeoutMs?: number): Promise<Statistics> {
  const lines = await askHaproxy(layout, ['show stat -1 -1 -1 no-maint'], /^/, timeoutMs);
  if (!lines[0]?.startsWith('# pxname')) throw new Error('HAProxy gives no statistics');
  return statisticsOf(lines, clock.now());
}

export const serversIn = ({ rows }: Statistics, backend: string): StatisticsRow[] =>
  rows.filter(
    ({ pxname, svname }) => pxname === backend && !/^(FRONTEND$|BACKEND$|_)/.test(svname),
  );

export const rowIn = (
  { rows }: Statistics,
  section: string,
  name: string,
): StatisticsRow | undefined =>
  rows.find(({ pxname, svname }) => pxname === section && svname === name);

/** The server that gets the writes. As in tenure.lua, it passes its check on the highest timeline. */
export function primaryIn(statistics: Statistics): StatisticsRow | undefined {
  const timeline = ({ last_chk: message }: StatisticsRow): number =>
    Number(/timeline (\d+)/.exec(message)?.[1] ?? 0);
  const takesSessions = ({ svname }: StatisticsRow): boolean =>
    rowIn(statistics, 'primary', svname)?.status.startsWith('DRAIN') === false;
  return serversIn(statistics, 'leader')
    .filter(
      (one) => one.status.startsWith('UP') && one.check_status !== 'INI' && takesSessions(one),
    )
    .toSorted((one, other) => timeline(other) - timeline(one))[0];
}
