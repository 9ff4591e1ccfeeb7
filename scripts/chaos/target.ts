/** How the clients of a fault run connect to one address. */
import type pg from 'pg';
import type { LoopOptions } from '../../test/support/lab/client-loop.ts';
import { connect, disconnect } from '../../test/support/lab/postgres.ts';

const CONNECT_MS = 500;
const RETRY_MS = 20;
/** A standby says no at once: it is asked again, on the same connection, after this time. */
const REFUSED_MS = 50;
/** A write, or a serializable or read-write transaction, on a standby, a serialization failure, and a cancelled statement. */
const REFUSALS: readonly unknown[] = ['25006', '0A000', '40001', '57014'];

/** A server that takes the lab's account. */
interface Address {
  readonly host: string;
  readonly port: number;
  /** A statement without an answer after this time is abandoned; what became of it is unknown. */
  readonly statementMs: number;
}

export type Target = Client & (Address | { open(): Promise<pg.Client> });

interface Client {
  readonly name: string;
  /** Time between the starts of two transactions, ms. */
  readonly everyMs: number;
  /** The port is PgBouncer's: wait out its pauses, and prepare no named statement. */
  readonly pooled?: boolean;
  /** The pause after any failure, ms. */
  readonly retryMs?: number;
}

export function loopOptions(target: Target): LoopOptions<pg.Client> {
  const { everyMs, retryMs = 0 } = target;
  return {
    open: () => ('open' in target ? target.open() : logIn(target)),
    close: disconnect,
    everyMs,
    retryMs: Math.max(RETRY_MS, retryMs),
    refusals: { codes: REFUSALS, retryMs: Math.max(REFUSED_MS, retryMs) },
  };
}

function logIn({ host, port, statementMs, pooled }: Client & Address): Promise<pg.Client> {
  const connectMs = pooled ? statementMs : CONNECT_MS;
  return connect({ host, port, connectMs, statementMs, applicationName: 'chaos' });
}

/** Runs `work`, which can ask whether the server has warned meanwhile that a commit is not on a standby. */
export function watchingWarnings<T>(
  client: pg.Client,
  work: (wasWarned: () => boolean) => Promise<T>,
): Promise<T> {
  let warned = false;
  const listen = ({ code }: { readonly code: string | undefined }): void => {
    if (code === '01000') warned = true;
  };
  client.on('notice', listen);
  return work(() => warned).finally(() => client.off('notice', listen));
}
