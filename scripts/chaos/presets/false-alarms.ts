/**
 * npm run false-alarms: pgbench, DDL, vacuums and failovers on sound disks, while one scan follows the other. No scan
 * may report damage, and no member may ever be marked as damaged.
 */
import { readFileSync } from 'node:fs';
import { ClientLoop } from '../../../test/support/lab/client-loop.ts';
import { type Cluster, type Lab, pause } from '../../../test/support/lab/index.ts';
import { run } from '../../../test/support/lab/run.ts';
import { number, parseOptions, wholeNumber } from '../../lib/options.ts';
import { settingsOf, UNLIMITED_TAKEOVERS } from '../../lib/settings.ts';
import { PGBENCH_ENV, pgbench } from '../pgbench.ts';
import { DRIVER_OPTIONS, type Preset } from '../preset.ts';
import type { Case } from '../round.ts';
import { marksIn, memberKeys, scan } from '../scan.ts';
import { loopOptions } from '../target.ts';

const HOST = '127.0.0.1';
const MINUTE_MS = 60_000;
const PGBENCH_SECONDS = 10;

/** Each list is repeated by a client of its own. Any statement can be the first after a failover. */
const MAINTENANCE: readonly (readonly string[])[] = [
  [
    'DROP TABLE IF EXISTS churn',
    'CREATE TABLE churn AS SELECT n AS id, repeat(md5(n::text), 1 + n % 100) AS body FROM generate_series(1, 5000) n',
    'CREATE INDEX ON churn (id)',
    // The vacuum then cuts the table's file, which a scan must not take for a lost end.
    'DELETE FROM churn WHERE id > 1000',
    'VACUUM churn',
    'ALTER TABLE churn SET UNLOGGED',
    'ALTER TABLE churn SET LOGGED',
    'BEGIN; CREATE TABLE undone AS TABLE churn; ROLLBACK',
    'TRUNCATE churn',
    'INSERT INTO churn SELECT generate_series(1, 5000)',
  ],
  [
    'VACUUM pgbench_accounts',
    'REINDEX TABLE pgbench_tellers',
    'VACUUM FULL pgbench_branches',
    'REINDEX INDEX pgbench_accounts_pkey',
    'VACUUM (FREEZE, ANALYZE)',
    'VACUUM FULL pgbench_accounts',
    'VACUUM FULL pg_class',
    'TRUNCATE pgbench_history',
    'CHECKPOINT',
  ],
  [
    'DROP DATABASE IF EXISTS scratch WITH (FORCE)',
    'CREATE DATABASE scratch',
    'SELECT pg_sleep(10)',
  ],
];

const REPLACED = { lasts: { until: 'the successor writes' }, expects: [] } as const;
const CHANGES: readonly Case[] = [
  { title: 'switchover', kind: 'switchover', lasts: 0, expects: [] },
  { title: 'primary killed', kind: 'node killed', ...REPLACED },
  { title: 'standby killed', kind: 'node killed', who: 'standby', lasts: 5000, expects: [] },
  { title: 'postmaster killed', kind: 'postmaster killed', ...REPLACED },
];

/** The clients and the scans, and what they have seen. */
class Workload {
  readonly counts = { transactions: 0, statements: 0, scans: 0, passed: 0 };
  readonly #reports: string[] = [];
  readonly #loops: readonly { stop(): Promise<void> }[];
  readonly #keyLog: string;

  private constructor(cluster: Cluster, keyLog: string, load: string) {
    const port = cluster.haproxy.ports.primary;
    const target = {
      name: 'ddl',
      host: HOST,
      port,
      everyMs: 0,
      statementMs: 120_000,
      retryMs: 500,
    };
    const repeat = (work: () => Promise<void>): ClientLoop<null> =>
      new ClientLoop({ open: () => null, close: () => {}, everyMs: 1000, retryMs: 500 }, work);
    this.#keyLog = keyLog;
    this.#loops = [
      repeat(async () => {
        const output = await run(pgbench(HOST, port, load), { env: PGBENCH_ENV });
        this.counts.transactions += Number(/actually processed: (\d+)/.exec(output)?.[1] ?? 0);
      }),
      repeat(() => this.#scan(cluster)),
      ...MAINTENANCE.map(
        (statements) =>
          new ClientLoop(loopOptions(target), async (client) => {
            for (const statement of statements) {
              await client.query(statement);
              this.counts.statements += 1;
              await pause(1000);
            }
          }),
      ),
    ];
  }

  static async start(lab: Lab, cluster: Cluster, load: string): Promise<Workload> {
    // A watch also sees a mark that lasts only for a moment.
    const endpoints = `--endpoints=${cluster.etcd.urls.join(',')}`;
    const watch = await lab.spawn(
      ['etcdctl', endpoints, 'watch', '--prefix', '--rev=1', memberKeys(cluster)],
      {
        name: 'member-keys',
        cwd: lab.path('member-keys'),
      },
    );
    return new Workload(cluster, watch.log, load);
  }

  async #scan(cluster: Cluster): Promise<void> {
    const { passed, foundDamage, output } = await scan(await cluster.waitForPrimary());
    this.counts.scans += 1;
    if (passed) this.counts.passed += 1;
    if (foundDamage) this.#reports.push(output);
  }

  /** @throws Error there has been a false alarm */
  check(): void {
    const keys = readFileSync(this.#keyLog, 'utf8');
    if (!keys.includes('"tenure"')) throw new Error(`the member keys are not watched: ${keys}`);
    const alarms = new Set([...this.#reports, ...marksIn(keys).map(({ text }) => text)]);
    if (alarms.size > 0) throw new Error(`false alarm: ${[...alarms].join('\n')}`);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#loops.map((loop) => loop.stop()));
  }
}

export function falseAlarms(args: readonly string[]): Preset {
  const options = parseOptions('npm run false-alarms --', args, {
    minutes: number('duration (default 60)'),
    every: number('minutes between two switchovers or failures (default 3)'),
    scale: wholeNumber("pgbench's scale (default 5)"),
    rate: number('pgbench transactions per second (default 200)'),
    ...DRIVER_OPTIONS,
  });
  const { minutes = 60, every = 3, scale = 5, rate = 200 } = options;
  let workload: Workload | undefined;
  return {
    title: 'false alarms',
    label: 'false-alarms',
    options,
    setup: {
      mode: 'quorum',
      cluster: { dcs: settingsOf({}, UNLIMITED_TAKEOVERS) },
      deadlineMs: 180_000,
    },
    async prepare({ lab, cluster }) {
      const fill = pgbench(HOST, cluster.haproxy.ports.primary, `-i -q -s ${scale}`);
      await run(fill, { env: PGBENCH_ENV, deadlineMs: 600_000 });
      workload = await Workload.start(lab, cluster, `-n -c 4 -T ${PGBENCH_SECONDS} -R ${rate}`);
    },
    async *cases() {
      const end = performance.now() + minutes * MINUTE_MS;
      for (let index = 0; performance.now() < end; index += 1) {
        const lasts = Math.round(Math.min(every * MINUTE_MS, end - performance.now()));
        yield { title: 'load', kind: 'none', lasts, expects: [] };
        workload?.check();
        if (performance.now() < end) yield* CHANGES.slice(index % CHANGES.length).slice(0, 1);
      }
      await workload?.stop();
      workload?.check();
      const idle = Object.entries(workload?.counts ?? {}).find(([, count]) => count === 0);
      if (idle !== undefined)
        throw new Error(`the run shows nothing: its count of ${idle[0]} is 0`);
    },
    summary() {
      if (workload === undefined) return [];
      const { transactions, statements, scans, passed } = workload.counts;
      return [
        `${transactions} pgbench transactions, ${statements} DDL and maintenance statements, ${scans} scans, of which ${passed} were complete and passed`,
      ];
    },
  };
}
