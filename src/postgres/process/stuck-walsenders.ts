/**
 * Walsenders that delay the shutdown checkpoint (rule F4). PostgreSQL begins it once all backends
 * have exited and each walsender has flushed its output, and serves nobody meanwhile. That takes
 * wal_sender_timeout when a reader has stalled, and has no limit when a subscriber is far behind.
 */

import { messageOf } from '../../base/errors.ts';
import { type ProcessIdentity, signalProcess } from '../../base/proc.ts';
import type { ProgressMark } from '../../base/progress.ts';
import type { Parts } from '../parts.ts';
import type { ControlGlance } from '../wal/controlfile.ts';
import { ioOf, wakeupsOf } from './activity.ts';
import type { Children } from './children.ts';
import { type Reader, walReaders } from './prepare-stop.ts';

/** For a subscriber to get the rest: its slot may not exist on the next primary, ms. */
const LAST_WORDS_MS = 5000;
/** For candidates that read nothing: without the shutdown checkpoint nobody can take over, ms. */
const HEIRS_MS = 10_000;
/** Clients do not wait for a candidate that is this far behind the best one, bytes. */
const FAR_BEHIND = 1024 * 1024;

/**
 * For a logical reader that has been sent everything, ms. Its walsender only waits for the reply that it requests at
 * shutdown, and a reader that is alive answers at once.
 */
const REPLY_MS = 250;
/** So little WAL fits into the socket's buffer, whether or not the client reads, bytes. */
const CAUGHT_UP = 16 * 1024;

/** Pids of walsenders. */
export interface Senders {
  /** Those of the best candidates. Null: any may be one. */
  readonly heirs: ReadonlySet<number> | null;
  /** Those of logical readers without a backlog. */
  readonly caughtUp: ReadonlySet<number>;
}

/** Known only while the server serves. Without candidates no client waits for the shutdown. */
export async function sendersTo(heirs: readonly string[], parts: Parts): Promise<Senders> {
  const pids = (readers: readonly Reader[]): Set<number> => new Set(readers.map(({ pid }) => pid));
  if (heirs.length === 0) return { heirs: new Set(), caughtUp: new Set() };
  try {
    const readers = await walReaders(parts, heirs);
    const found = readers.filter(({ candidate }) => candidate);
    const best = Math.max(...found.map(({ sentLsn }) => sentLsn));
    return {
      heirs: pids(found.filter(({ sentLsn }) => best - sentLsn < FAR_BEHIND)),
      caughtUp: pids(
        readers.filter(
          (one) => one.logical && one.idle && one.availableLsn - one.sentLsn < CAUGHT_UP,
        ),
      ),
    };
  } catch (error) {
    parts.log('info', `could not list the WAL readers before the stop: ${messageOf(error)}`);
    return { heirs: null, caughtUp: new Set() };
  }
}

export class StuckSenders {
  readonly #parts: Parts;
  readonly #postmaster: ProcessIdentity;
  readonly #heirs: Senders['heirs'];
  readonly #caughtUp: Senders['caughtUp'];
  /** When the shutdown last waited for anything but walsenders. */
  #since: number;
  #heirsReadAt: number;
  #heirsIo: ProgressMark = null;
  #wakeups = new Map<number, number>();
  #checkpointer: { readonly io: ProgressMark; readonly wakeups: number } | null = null;
  readonly #reported = new Set<number>();

  constructor(parts: Parts, postmaster: ProcessIdentity, { heirs, caughtUp }: Senders) {
    this.#parts = parts;
    this.#postmaster = postmaster;
    this.#heirs = heirs;
    this.#caughtUp = caughtUp;
    this.#since = parts.clock.now();
    this.#heirsReadAt = this.#since;
  }

  /**
   * Call it repeatedly: after one SIGTERM a walsender may block in sending its error message.
   * SIGQUIT is no option, as before the checkpoint it counts as a crash.
   */
  end(glance: ControlGlance | null, children: Children): void {
    const { clock, instance, log } = this.#parts;
    const now = clock.now();
    const isHeir = ({ pid }: ProcessIdentity): boolean => this.#heirs?.has(pid) !== false;
    const heirsIo = ioOf(children.ofKind('walsender').filter(isHeir));
    if (this.#heirs !== null && heirsIo !== this.#heirsIo) this.#heirsReadAt = now;
    this.#heirsIo = heirsIo;
    if (!this.#waitsForSenders(glance, children)) this.#since = now;
    const unanswered = this.#idleCaughtUp(children);
    if (now - this.#since < REPLY_MS) return;
    const overdue = now - this.#since >= LAST_WORDS_MS;
    const heirsToo = now - Math.max(this.#since, this.#heirsReadAt) >= HEIRS_MS;
    const senders = instance
      .walSenders(this.#postmaster)
      .filter((one) => (overdue ? heirsToo || !isHeir(one) : unanswered.includes(one.pid)));
    for (const sender of senders) signalProcess(sender, 'SIGTERM');
    if (senders.every(({ pid }) => this.#reported.has(pid))) return;
    for (const { pid } of senders) this.#reported.add(pid);
    log(
      'warning',
      `terminating ${senders.length} walsenders that delay the shutdown: their clients ${overdue ? 'read too slowly, or not at all' : 'have been sent everything, and do not reply'}`,
    );
  }

  /** Those that were not woken since the last call. One that sends waits for its socket; one that awaits the last reply spins. */
  #idleCaughtUp(children: Children): readonly number[] {
    const before = this.#wakeups;
    const senders = children.ofKind('walsender').filter(({ pid }) => this.#caughtUp.has(pid));
    this.#wakeups = new Map(senders.map((one) => [one.pid, wakeupsOf(one.pid)]));
    return [...this.#wakeups].filter(([pid, mark]) => before.get(pid) === mark).map(([pid]) => pid);
  }

  /** The checkpointer polls for them. One that writes, or is blocked, is itself the delay. */
  #waitsForSenders(glance: ControlGlance | null, children: Children): boolean {
    if (glance?.state !== 'in production' && glance?.state !== 'in archive recovery') return false;
    if (children.ofKind('backend', 'startup').length > 0) return false;
    const [checkpointer] = children.ofKind('checkpointer');
    if (checkpointer === undefined) return true;
    const before = this.#checkpointer;
    const now = { io: ioOf([checkpointer]), wakeups: wakeupsOf(checkpointer.pid) };
    this.#checkpointer = now;
    return now.io === before?.io && (now.wakeups !== before.wakeups || checkpointer.state === 'R');
  }
}
