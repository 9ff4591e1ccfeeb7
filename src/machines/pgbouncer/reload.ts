/**
 * Keeps a reload from crashing PgBouncer.
 *
 * From version 1.24 on, a reload lets the server logins in progress continue, but frees the TLS settings that they read at
 * the end of their handshake. PgBouncer then often dies of a segmentation fault. A look at its console is no protection,
 * because a login can begin right after it. So HAProxy accepts no connection for the few milliseconds of the reload. New
 * connections wait in the kernel's queue, where no handshake begins, and open sessions continue.
 */
import { clock } from '../../base/clock.ts';
import { hasBehavior } from '../../base/program-versions.ts';
import { pollUntil } from '../../base/wait.ts';
import type { PoolerConsole } from '../../postgres/sql/pooler-console.ts';
import type { Row } from '../../postgres/sql/session.ts';
import { askHaproxy } from '../haproxy/socket.ts';
import type { Layout } from '../layout.ts';
import type { Machine } from '../settings.ts';
import { processesOf } from '../system/processes.ts';
import { pgbouncerConsole } from './connection.ts';
import { inTurn } from './ini.ts';

/** HAProxy's lowest `maxconn`. The session in which the pools read the catalog takes that one place. */
const HOLDING = 1;
/** A login that has not begun its handshake by then is waiting in HAProxy, and not for PostgreSQL. */
const BEGIN_MS = 250;
const HANDSHAKES_WAIT = { limitMs: 1000, everyMs: 5 };

export function reloadPgBouncer({ layout }: Machine, admin: PoolerConsole): Promise<void> {
  return protect(layout, admin, () => admin.run('RELOAD'));
}

/** For work that makes PgBouncer reload by a signal. It is done even if PgBouncer's console does not answer. */
export async function withoutHandshakes(
  machine: Machine,
  signal: () => Promise<void>,
): Promise<void> {
  if (processesOf(machine.layout, 'pgbouncer').length === 0) return await signal();
  using admin = pgbouncerConsole(machine);
  if (!(await admin.version().then(Boolean, () => false))) return await signal();
  await protect(machine.layout, admin, async () => {
    await signal();
    // PgBouncer may answer the first query before it handles the signal.
    for (const _ of [1, 2]) await admin.show('VERSION');
  });
}

async function protect(
  layout: Layout,
  admin: PoolerConsole,
  reload: () => Promise<unknown>,
): Promise<void> {
  if (!hasBehavior('crashesAtReload', await admin.version())) return void (await reload());
  await inTurn(async () => {
    // Without an HAProxy that answers, no handshake begins either.
    const limit = await readLimit(layout).catch(() => null);
    try {
      if (limit !== null) await setLimit(layout, HOLDING);
      await awaitHandshakes(admin);
      await reload();
    } finally {
      if (limit !== null) await setLimit(layout, limit.usual);
    }
  });
}

/** Waits for the logins that HAProxy may have accepted already. */
async function awaitHandshakes(admin: PoolerConsole): Promise<void> {
  const logins = async (): Promise<Row[]> =>
    (await admin.show('SERVERS')).filter(({ state }) => state === 'new');
  const earlier = new Set((await logins()).map(({ local_port: port }) => port));
  if (earlier.size === 0) return;
  const begunBy = clock.now() + BEGIN_MS;
  const isInDanger = ({ tls, local_port: port }: Row): boolean =>
    Boolean(tls) || (earlier.has(port) && clock.now() < begunBy);
  await pollUntil(clock, HANDSHAKES_WAIT, logins, (rows) => !rows.some(isInDanger));
}

/** Lets HAProxy accept connections again, if the previous run of this service has ended during a reload. */
export function endInterruptedReload(layout: Layout): Promise<void> {
  return inTurn(async () => {
    const limit = await readLimit(layout).catch(() => null);
    if (limit?.isHeld) await setLimit(layout, limit.usual);
  });
}

async function readLimit(layout: Layout): Promise<{ usual: number; isHeld: boolean }> {
  const lines = await askHaproxy(layout, ['show info']);
  const [present, configured] = ['Maxconn', 'Hard_maxconn'].map((name) =>
    Number(lines.find((line) => line.startsWith(`${name}:`))?.split(':')[1]),
  );
  const isHeld = present === HOLDING;
  const usual = isHeld ? configured : present;
  if (!usual) throw new Error('HAProxy names no maxconn');
  return { usual, isHeld };
}

async function setLimit(layout: Layout, connections: number): Promise<void> {
  await askHaproxy(layout, [`set maxconn global ${connections}`], /^$/);
}
