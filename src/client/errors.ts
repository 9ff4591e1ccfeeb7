/** The client's own errors. Each class says what is known about the work that failed. */

/** The work may or may not be committed. */
export class OutcomeUnknownError extends Error {
  override readonly name = 'OutcomeUnknownError';
  readonly code = 'OUTCOME_UNKNOWN';
  readonly reason: 'connection_lost' | 'query_timeout' | 'sync_wait_cancelled' | 'retry_failed';

  constructor(reason: OutcomeUnknownError['reason'], detail: string, cause?: unknown) {
    super(`outcome unknown: ${detail}`, { cause });
    this.reason = reason;
  }
}

/** The statement and the transaction that it belonged to are not committed. */
export class NotCommittedError extends Error {
  override readonly name = 'NotCommittedError';
  readonly code = 'NOT_COMMITTED';
  readonly reason: 'connection_lost' | 'query_timeout' | 'rolled_back';

  constructor(reason: NotCommittedError['reason'], detail: string, cause?: unknown) {
    super(`not committed: ${detail}`, { cause });
    this.reason = reason;
  }
}

/** No server took the work, and nothing was committed. */
export class UnavailableError extends Error {
  override readonly name = 'UnavailableError';
  readonly code = 'UNAVAILABLE';
  readonly reason: 'timeout' | 'queue_full' | 'closed';

  constructor(reason: UnavailableError['reason'], message: string, cause?: unknown) {
    super(message, { cause });
    this.reason = reason;
  }
}

export function queueFull(maxWaiting: number): UnavailableError {
  return new UnavailableError(
    'queue_full',
    `too many calls are waiting (maxWaiting is ${maxWaiting})`,
  );
}

export function codeOf(error: unknown): string {
  return String((error as { code?: unknown } | null | undefined)?.code ?? '');
}

/** Node.js reports a failure to connect to a name with several addresses without a message. */
export function describe(error: unknown): string {
  return (error as Error | null | undefined)?.message || codeOf(error) || String(error);
}

export function isConnectionLoss(error: unknown): boolean {
  return (
    (error instanceof OutcomeUnknownError || error instanceof NotCommittedError) &&
    error.reason === 'connection_lost'
  );
}

/** Network errors; a server that is starting, stopping or out of connections. */
const TRANSIENT_CODE =
  /^(?:E(?:CONN|HOST|NET|AI_|ADDR)\w+|EPIPE|ETIMEDOUT|ENOTFOUND|57P0[1235]|53300)$/;
/** pg gives these errors no code. */
const TRANSIENT_MESSAGE = /^(?:Connection terminated|timeout expired)/;

/** Whether waiting can cure a failure to get a connection. It cannot cure a wrong password, for example. */
export function isTransient(error: unknown): boolean {
  return (
    error instanceof NotCommittedError ||
    isConnectionLoss(error) ||
    (error as NodeJS.ErrnoException | undefined)?.syscall === 'connect' ||
    TRANSIENT_CODE.test(codeOf(error)) ||
    TRANSIENT_MESSAGE.test(describe(error))
  );
}
