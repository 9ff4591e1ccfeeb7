/**
 * The daemon's side of the reader. Pages are read in a child process, because the lease depends on the daemon's event
 * loop, and because a read from a failing disk may never return. The child exists only while it has work.
 */
import { join } from 'node:path';
import { type Clock, TimeoutError, within } from '../../base/clock.ts';
import { lowerPriority } from '../../postgres/exec/priority.ts';
import { forkScript } from '../../postgres/exec/run.ts';
import type { ReaderCalls, Reply } from './messages.ts';

/** The build puts the reader beside the script that holds this module. */
const ENTRY = join(
  import.meta.dirname,
  import.meta.filename.endsWith('.ts') ? 'main.ts' : 'scan-reader.cjs',
);
type ChildProcess = ReturnType<typeof forkScript>;

const IDLE_MS = 3000;
/** A request reads 256 MB at most. */
const ANSWER_MS = 600_000;
const MOST_WAITING = 32;

export class Reader {
  readonly #clock: Clock;
  readonly #dataDir: string;
  readonly #niceness: number;
  readonly #waiting = new Map<number, (reply: Reply) => void>();
  #child: ChildProcess | null = null;
  #lastId = 0;
  #cancelIdle: () => void = () => undefined;

  /** @param niceness is added to the daemon's own */
  constructor(clock: Clock, dataDir: string, niceness: number) {
    this.#clock = clock;
    this.#dataDir = dataDir;
    this.#niceness = niceness;
  }

  get waiting(): number {
    return this.#waiting.size;
  }

  /** @throws Error the files cannot be read, or the reader has ended */
  async ask<Call extends keyof ReaderCalls>(
    call: Call,
    request: Parameters<ReaderCalls[Call]>[0],
  ): Promise<Awaited<ReturnType<ReaderCalls[Call]>>> {
    if (this.#waiting.size >= MOST_WAITING) throw new Error('too many reads of pages are waiting');
    this.#cancelIdle();
    const id = ++this.#lastId;
    const answer = new Promise<Reply>((resolve) => this.#waiting.set(id, resolve));
    try {
      this.#child ??= this.#start();
      if (this.#child.connected) this.#child.send({ id, call, request });
      const reply = await within(this.#clock, ANSWER_MS, `reading ${this.#dataDir}`, answer);
      if ('error' in reply) throw new Error(`cannot read ${this.#dataDir}: ${reply.error}`);
      return reply.value as Awaited<ReturnType<ReaderCalls[Call]>>;
    } catch (error) {
      if (error instanceof TimeoutError) this.close('an earlier read did not return');
      throw error;
    } finally {
      this.#waiting.delete(id);
      if (this.#waiting.size === 0 && this.#child !== null)
        this.#cancelIdle = this.#clock.after(IDLE_MS, () => this.close());
    }
  }

  /** Fails the waiting requests. A later one starts a new child. */
  close(why = 'the reader was stopped'): void {
    this.#cancelIdle();
    if (this.#child?.pid !== undefined) this.#child.kill('SIGKILL');
    this.#child = null;
    for (const [id, settle] of this.#waiting) settle({ id, error: why });
  }

  #start(): ChildProcess {
    const child = forkScript(ENTRY, [this.#dataDir]);
    if (child.pid !== undefined) lowerPriority(child.pid, this.#niceness);
    const ended = (why: string): void => {
      if (this.#child === child) this.close(why);
    };
    return child
      .on('message', (reply: Reply) => this.#waiting.get(reply.id)?.(reply))
      .on('error', (error) => ended(`the reader failed: ${error.message}`))
      .on('exit', (code, signal) =>
        ended(`the reader ended with ${signal ?? `exit code ${code}`}`),
      );
  }
}
