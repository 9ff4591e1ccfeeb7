/**
 * Ends an HAProxy or a PgBouncer that hangs, so that its service starts a new one. The kernel goes on acknowledging its
 * clients' packets, so no timeout of theirs would end their sessions.
 */
import { clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { signalProcess } from '../../base/proc.ts';
import type { Known } from '../../core/model/known.ts';
import { readStatistics, type Statistics } from '../haproxy/statistics.ts';
import { isPgBouncerOn } from '../pgbouncer/connection.ts';
import type { Service } from '../pgbouncer/logins.ts';
import { type Machine, readMachine } from '../settings.ts';
import { processesOf } from '../system/processes.ts';
import { nextTick, TICK_MS } from '../system/tick.ts';
import { awaitAnswer } from './await-answer.ts';
import { sendSmallRequest } from './small-request.ts';

/** Both programs answer in each turn of their event loop, however many clients they have. */
const HUNG_MS = 7000;
/** The pools read PgBouncer's console more often than this. */
const QUIET_MS = 3 * TICK_MS;

function kill({ layout }: Machine, program: 'haproxy' | 'pgbouncer', log: Service['log']): void {
  const name = program === 'haproxy' ? 'HAProxy' : 'PgBouncer';
  log(
    `ending ${name}, because it has not answered for ${HUNG_MS / 1000} s; its service restarts it`,
  );
  for (const one of processesOf(layout, program)) signalProcess(one, 'SIGKILL');
}

export async function askOrEndHaproxy(
  machine: Machine,
  log: Service['log'],
): Promise<Known<Statistics>> {
  const answer = await awaitAnswer(readStatistics(machine.layout, 4 * HUNG_MS), HUNG_MS);
  if (answer.kind === 'answered') return { known: true, value: answer.value };
  if (answer.kind === 'failed') return { known: false, why: messageOf(answer.error) };
  kill(machine, 'haproxy', log);
  return { known: false, why: 'HAProxy hangs' };
}

/** @param pools knows when PgBouncer's console has last answered. While it does, this watch sends nothing. */
export async function watchPgBouncer(
  machine: Machine,
  { attempt, isFinished, log }: Service,
  pools: { readonly answeredAt: number },
): Promise<void> {
  const { address, layout, ports, published } = machine;
  const server = { host: published ? '127.0.0.1' : address, port: ports.pgbouncer };
  const isQuiet = (): boolean => clock.now() - pools.answeredAt > QUIET_MS;
  for (; !isFinished(); await nextTick()) {
    if (!isQuiet() || !isPgBouncerOn(layout)) continue;
    await attempt('end a PgBouncer that hangs', async () => {
      const hangs = (await sendSmallRequest(server, HUNG_MS)) === 'hangs' && isQuiet();
      // A PgBouncer that the operator has set up by hand might not be started again.
      if (hangs && (await readMachine(layout)).cluster.pgbouncer) kill(machine, 'pgbouncer', log);
    });
    // PgBouncer logs each of these requests.
    await nextTick(2);
  }
}
