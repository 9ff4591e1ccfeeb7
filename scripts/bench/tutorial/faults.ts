/** A switchover or a power loss, as clients on another machine's port 5000 see it. */
import { type Login, loginAt } from '../../../test/e2e/containers/tutorial.ts';
import { connect, pause, query, waitFor } from '../../../test/support/lab/index.ts';
import { type Outage, timeOutage, withWriter } from '../outage.ts';
import { figure, type Outcome, type Row } from '../rows.ts';
import { LONG_MS, request, type Settled, STEP_MS, WRITER, withPgbench } from './cluster.ts';
import { rateBefore, regainedAt } from './throughput.ts';

const LOOP_WAIT_MS = 10_000;
const REGAIN_LIMIT_MS = 30_000;
const ROWS = 100;

export function switchOver({ primary, candidate, entry }: Settled): Promise<unknown> {
  const body = { leader: primary.name, candidate: candidate.name };
  return request(primary, 'POST', '/switchover', body, entry);
}

/**
 * @param inject gets the login of the clients
 * @param rejoin gives the seconds until the former primary streams
 */
function underPgbench(
  id: string,
  cluster: Settled,
  inject: (login: Login) => Promise<unknown>,
  rejoin: (login: Login, outage: Outage) => Promise<number>,
): Promise<Outcome> {
  const { options, round, rounds } = cluster;
  return withPgbench(cluster, (login) =>
    withWriter({ ...login, ...WRITER }, async (writer) => {
      // The rounds' faults are spread over the daemons' cycles.
      await pause(options.load * 1000 + (LOOP_WAIT_MS * (round - 1)) / rounds);
      const outage = await timeOutage(writer, { inject: () => inject(login), rowsAfter: ROWS });
      const { rate, at } = await regained(login, outage);
      return {
        [id]: outage.seconds,
        [`${id}-regained`]: (at - outage.gap.from) / 1000,
        [`${id}-rejoined`]: await rejoin(login, outage),
        [`${id}-rate`]: rate,
      };
    }),
  );
}

export const switchover: Row<Settled> = {
  figures: {
    switchover: figure('switchover: write outage', 's', { timesPatroni: 0.1 }),
    'switchover-regained': figure('… until the throughput is back at 80%'),
    'switchover-rejoined': figure('… until the former primary streams'),
    'switchover-rate': figure("… pgbench's transactions before it", '1/s'),
  },
  measure: (cluster) => {
    let streams = Promise.resolve(Number.NaN);
    const inject = async (login: Login): Promise<void> => {
      await switchOver(cluster);
      // The former primary may stream before the outage has been timed. `rejoin` reports a failure.
      streams = streamsAt(login, cluster.primary.name);
      streams.catch(() => undefined);
    };
    const rejoin = async (_login: Login, { gap }: Outage) => ((await streams) - gap.from) / 1000;
    return underPgbench('switchover', cluster, inject, rejoin);
  },
};

export const powerLoss: Row<Settled> = {
  figures: {
    'power-loss': figure('power loss: write outage', 's', 1.7),
    'power-loss-regained': figure('… until the throughput is back at 80%'),
    'power-loss-rejoined': figure('… from power on until the former primary streams', 's', {
      timesPatroni: 0.5,
    }),
    'power-loss-rate': figure("… pgbench's transactions before it", '1/s'),
  },
  measure: (cluster) => {
    const { primary } = cluster;
    const rejoin = async (login: Login): Promise<number> => {
      const on = performance.now();
      const [back] = await Promise.all([streamsAt(login, primary.name), primary.powerOn()]);
      return (back - on) / 1000;
    };
    return underPgbench('power-loss', cluster, () => primary.cutPower(), rejoin);
  },
};

export const switchoverLogins: Row<Settled> = {
  figures: { 'switchover-logins': figure('failed logins in a switchover', '', 0) },
  measure: (cluster) => underLogins('switchover-logins', cluster, () => switchOver(cluster)),
};

export const powerLossLogins: Row<Settled> = {
  figures: { 'power-loss-logins': figure('failed logins at a power loss', '') },
  measure: async (cluster) => {
    const outcome = await underLogins('power-loss-logins', cluster, () =>
      cluster.primary.cutPower(),
    );
    await cluster.primary.powerOn();
    return outcome;
  },
};

/** Without pgbench, because 50 logins a second with TLS and SCRAM take most of a core. */
async function underLogins(id: string, cluster: Settled, inject: () => Promise<unknown>) {
  const login = await loginAt(cluster.entry);
  const attempts: Promise<void>[] = [];
  const errors: string[] = [];
  const logIn = (): Promise<void> =>
    connect({ ...login, connectMs: 10_000 }).then(
      (client) => void client.end().catch(() => {}),
      (error: Error) => void errors.push(error.message),
    );
  return withWriter({ ...login, ...WRITER }, async (writer) => {
    const timer = setInterval(() => attempts.push(logIn()), 1000 / cluster.options.logins);
    try {
      await writer.acknowledges(ROWS, STEP_MS);
      await timeOutage(writer, { inject, rowsAfter: ROWS });
    } finally {
      clearInterval(timer);
      await Promise.all(attempts);
    }
    for (const message of new Set(errors)) console.error(`  a login failed: ${message}`);
    return { [id]: errors.length };
  });
}

/** Waits until a member has caught up with the primary's WAL. */
async function streamsAt(login: Login, member: string): Promise<number> {
  const client = await waitFor('a login', STEP_MS, () => connect(login), 100);
  const sql = "SELECT FROM pg_stat_replication WHERE application_name = $1 AND state = 'streaming'";
  const streams = async (): Promise<boolean> => (await client.query(sql, [member])).rowCount !== 0;
  return waitFor(`${member} to stream`, LONG_MS, streams, 100)
    .then(() => performance.now())
    .finally(() => client.end());
}

/** The rate before the fault, and when pgbench had 80% of it again. The machines share the host's clock. */
async function regained(login: Login, { faultAt, gap }: Outage) {
  const sql =
    'SELECT array_agg(extract(epoch FROM mtime::timestamptz)::float8 * 1000 - $1 ORDER BY mtime) AS times FROM pgbench_history';
  for (;;) {
    // Rarely, because the query takes CPU from pgbench.
    await pause(3000);
    const origin = Date.now() - performance.now();
    const times = (await query<{ times: number[] | null }>(login, sql, [origin]))[0]?.times ?? [];
    const rate = rateBefore(times, faultAt);
    if (rate === 0) throw new Error('pgbench did not run before the fault');
    const at = regainedAt(times, gap.to, rate);
    if (at !== undefined || performance.now() > gap.to + REGAIN_LIMIT_MS)
      return { rate, at: at ?? Infinity };
  }
}
