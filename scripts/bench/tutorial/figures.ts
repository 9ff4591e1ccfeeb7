/** The rows of the benchmark on the tutorial's cluster, and their table. */
import { table } from '../../lib/table.ts';
import { summary } from '../statistics.ts';

interface Row {
  readonly title: string;
  readonly digits: number;
  readonly target?: number;
}

const ROWS = {
  powerLoss: { title: 'Power loss: write outage, s', digits: 2, target: 1.7 },
  powerLossRegained: { title: '  until 80% of the throughput, s', digits: 1 },
  powerLossRejoined: { title: '  from power on until the former primary streams, s', digits: 1 },
  switchover: { title: 'Switchover: write outage, s', digits: 2, target: 0.9 },
  switchoverRegained: { title: '  until 80% of the throughput, s', digits: 1 },
  switchoverRejoined: { title: '  until the former primary streams, s', digits: 1 },
  throughput: { title: "pgbench's transactions a second before a fault", digits: 0 },
  switchoverLogins: { title: 'Failed logins in a switchover', digits: 0, target: 0 },
  powerLossLogins: { title: 'Failed logins at a power loss', digits: 0 },
  cpu: { title: "Idle CPU on the primary's machine, % of a core", digits: 1, target: 7 },
  cpuDaemon: { title: '  the daemon', digits: 1 },
  cpuPostgres: { title: '  PostgreSQL and the guard', digits: 1 },
  cpuHaproxy: { title: '  HAProxy', digits: 1 },
  cpuEtcd: { title: '  etcd', digits: 1 },
  cpuService: { title: '  tenure-machine', digits: 1 },
  rss: { title: 'Memory of the daemon and tenure-machine, RSS in MB', digits: 0, target: 130 },
  rssService: { title: '  tenure-machine', digits: 0 },
  pss: { title: '  both, with shared pages counted once (PSS)', digits: 0 },
  requests: { title: 'etcd requests per machine and minute', digits: 0, target: 40 },
} as const satisfies Record<string, Row>;

type RowId = keyof typeof ROWS;

/** What one round measured. */
export type Figures = { readonly [Id in RowId]?: number | undefined };

/** Medians and ranges, in a column for each daemon. */
export function figureTable(rounds: ReadonlyMap<string, readonly Figures[]>): string[] {
  const lines = (Object.keys(ROWS) as RowId[]).flatMap((id) => {
    const { title, digits, target }: Row = ROWS[id];
    const shown = (value: number): string => (value === Infinity ? 'never' : value.toFixed(digits));
    const cells = [...rounds.values()].map((figures) => {
      const all = summary(figures.flatMap((one) => one[id] ?? []));
      return all ? `${shown(all.median)} (${shown(all.min)}–${shown(all.max)})` : '';
    });
    return cells.some(Boolean) ? [[title, ...cells, String(target ?? '')]] : [];
  });
  return table([['', ...rounds.keys(), 'target'], ...lines]);
}
