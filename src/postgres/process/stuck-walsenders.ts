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
import { walReaders } from './prepare-stop.ts';

/** For a subscriber to get the rest: its slot may not exist on the next primary, ms. */
const LAST_WORDS_MS = 5000;
/** For candidates that read nothing: without the shutdown checkpoint nobody can take over, ms. */
const HEIRS_MS = 10_000;
/** Clients do not wait for a candidate that is this far behind the best one, bytes. */
const FAR_BEHIND = 1024 * 1024;

/** The walsenders of the best candidates, known only while the server serves. Null: it did not say. */
export async function sendersTo(
  heirs: readonly string[],
  parts: Parts,
): Promise<ReadonlySet<number> | null> {
  if (heirs.length === 0) return new Set();
  try {
    const found = (await walReaders(parts, heirs)).filter(({ candidate }) => candidate);
    const best = Math.max(...found.map(({ sentLsn }) => sentLsn));
    return new Set(
      found.filter(({ sentLsn }) => best - sentLsn < FAR_BEHIND).map(({ pid }) => pid),
    );
  } catch (error) {
    parts.log('info', `could not list the WAL readers before the stop: ${messageOf(error)}`);
    return null;
  }
}

export class StuckSenders {
  readonly #parts: Parts;
  readonly #postmaster: ProcessIdentity;
  readonly #heirs: ReadonlySet<number> | null;
  /** When the shutdown last waited for anything but walsenders. */
  #since: number;
  #heirsReadAt: number;
  #heirsIo: ProgressMark = null;
  #checkpointer: { readonly io: ProgressMark; readonly wakeups: number } | null = null;
  readonly #reported = new Set<number>();

  /** @param heirs their walsenders' pids; null: anybody may be one */
  constructor(parts: Parts, postmaster: ProcessIdentity, heirs: ReadonlySet<number> | null) {
    this.#parts = parts;
    this.#postmaster = postmaster;
    this.#heirs = heirs;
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
    if (now - this.#since < LAST_WORDS_MS) return;
    const heirsToo = now - Math.max(this.#since, this.#heirsReadAt) >= HEIRS_MS;
    const senders = instance.walSenders(this.#postmaster).filter((one) => heirsToo || !isHeir(one));
    for (const sender of senders) signalProcess(sender, 'SIGTERM');
    if (senders.every(({ pid }) => this.#reported.has(pid))) return;
    for (const { pid } of senders) this.#reported.add(pid);
    log(
      'warning',
      `terminating ${senders.length} walsenders that delay the shutdown: their clients read too slowly, or not at all`,
    );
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
