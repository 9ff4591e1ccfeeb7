/** One cluster in network namespaces: the write outage of every route in docs/guide/routing.md. */
import {
  Cluster,
  type Node,
  Writer,
  waitFor,
  within,
  withLab,
} from '../../../test/support/lab/index.ts';
import { Network } from '../../../test/support/lab/network.ts';
import { type FaultName, inject } from '../../chaos/faults.ts';
import { waitForVoters } from '../../lib/takeover.ts';
import { timeOutage } from '../outage.ts';
import { figure, type Row, TENURE } from '../rows.ts';
import type { Target } from '../target.ts';
import { plainSession, ROUTES, type Routes, type Session, startRoutes } from './routes.ts';

const DEADLINE_MS = 60_000;
const DCS = {
  ttl: 10,
  loop_wait: 2,
  retry_timeout: 3,
  synchronous_mode: 'quorum',
  tenure: { takeover_after: '1s', takeover_limit: 100 },
};
const PACE = { everyMs: 20, retryMs: 20 };
const TIMEOUT_MS = 3000;
/** Rows that show that a route has settled. */
const SETTLED_ROWS = 10;
/** The data directory identifies the server, even behind a virtual address. */
const INSERT =
  "INSERT INTO routed DEFAULT VALUES RETURNING current_setting('data_directory') AS value";

interface Site {
  readonly cluster: Cluster;
  readonly network: Network;
  readonly routes: Routes;
}

async function insert(session: Session): Promise<{ readonly dataDir: unknown }> {
  const dataDir = await within(TIMEOUT_MS, session.query(INSERT));
  if (dataDir === undefined) throw new Error(`no answer within ${TIMEOUT_MS} ms`);
  return { dataDir };
}

/** Waits until both standbys are voters, as a takeover requires. Returns the primary. */
async function ready(cluster: Cluster): Promise<Node> {
  const primary = await cluster.healthy(DEADLINE_MS);
  await waitForVoters(cluster, DEADLINE_MS);
  return primary;
}

/** @returns the outages in the order of ROUTES */
async function outagesOf(fault: FaultName, { cluster, network, routes }: Site): Promise<number[]> {
  const old = await ready(cluster);
  const close = (session: Session): void => session.close();
  const writers = ROUTES.map(
    (route) => new Writer({ ...PACE, open: () => routes[route](old), close, insert }),
  );
  await waitFor('every route to reach the primary', DEADLINE_MS, (seen) => {
    seen(writers.map(({ lastError }, index) => `${ROUTES[index]}: ${lastError}`).join('; '));
    return writers.every((one) => one.acknowledged.at(-SETTLED_ROWS)?.dataDir === old.dataDir);
  });
  // All writers see the same fault.
  let injected: Promise<unknown> | undefined;
  const outages = writers.map((writer) =>
    timeOutage(writer, {
      inject: () => (injected ??= inject(fault, { cluster, network }, old)),
      rowsAfter: SETTLED_ROWS,
      counts: ({ dataDir }) => dataDir !== old.dataDir,
    }),
  );
  const found = await Promise.all(outages);
  await Promise.all(writers.map((writer) => writer.stop()));
  await network.mend();
  if (!old.isRunning()) await old.start();
  return found.map(({ seconds }) => seconds);
}

function row(id: string, title: string, fault: FaultName): Row<Site> {
  const byRoute = <T>(value: (index: number) => T): Record<string, T> =>
    Object.fromEntries(
      ROUTES.map((route, index) => [index ? `${id}: ${route}` : id, value(index)]),
    );
  return {
    figures: byRoute((index) => figure(`${title}: ${ROUTES[index]}`)),
    measure: async (site) => {
      const seconds = await outagesOf(fault, site);
      return { values: byRoute((index) => seconds[index]) };
    },
  };
}

export const target: Target<Site> = {
  rows: [
    row('switchover', 'switchover', 'switchover'),
    row('killed', 'killed', 'node killed'),
    row('cut-off', 'cut off', 'machine cut from members and clients'),
    row('cut-from-members', 'cut off except from clients', 'machine cut from members'),
  ],
  play: (run, rows) =>
    withLab(async (lab) => {
      const network = await Network.create(['n1', 'n2', 'n3', 'e1']);
      const place = (name: string) => network.place(name);
      const cluster = await Cluster.create(lab, { haproxy: false, place, dcs: DCS });
      const routes = await startRoutes(lab, cluster.nodes);
      await cluster.startDaemons();
      const session = plainSession((await ready(cluster)).address);
      await session.query('CREATE TABLE routed (at timestamptz DEFAULT now())');
      session.close();
      for (const one of rows) await run.repeat(one, [TENURE], () => ({ cluster, network, routes }));
    }),
};
