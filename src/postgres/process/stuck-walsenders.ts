/**
 * Walsenders that delay the shutdown checkpoint (rule F4). PostgreSQL begins it once all backends
 * have exited and each walsender has flushed its output, and serves nobody meanwhile. That takes
 * wal_sender_timeout when a reader has stalled, and has no limit when a subscriber is far behind.
 */

import { messageOf } from '../../base/errors.ts';
import { type ProcessIdentity, signalProcess } from '../../base/proc.ts';
import type { ProgressMark } from '../../base/progress.ts';
import type { Parts } from '../parts.ts';
import type { ControlHeader } from '../wal/controlfile.ts';
import { ioOf, wakeupsOf } from './activity.ts';
import type { Children } from './children.ts';
import { type Reader, walReaders } from './prepare-stop.ts';

/** Time for a subscriber to read the remaining WAL, ms. Its slot may not exist on the next primary. */
const SUBSCRIBER_GRACE_MS = 5000;
/** Time for candidates that read nothing, ms. No member can take over without the shutdown checkpoint. */
const CANDIDATE_GRACE_MS = 10_000;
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
  /** The walsenders of the best candidates. If null, any walsender may serve a candidate. */
  readonly candidates: ReadonlySet<number> | null;
  /** The walsenders of logical readers without a backlog. */
  readonly caughtUp: ReadonlySet<number>;
  /** The walsenders of failover slots. They may wait for a lost standby, and their readers resume on the next primary. */
  readonly resumable?: ReadonlySet<number>;
}

/** Must be called before the shutdown, while queries work. Without candidates, no client waits for the shutdown. */
export async function sendersTo(candidates: readonly string[], parts: Parts): Promise<Senders> {
  const pids = (readers: readonly Reader[]): Set<number> => new Set(readers.map(({ pid }) => pid));
  if (candidates.length === 0) return { candidates: new Set(), caughtUp: new Set() };
  try {
    const readers = await walReaders(parts, candidates);
    const found = readers.filter(({ candidate }) => candidate);
    const best = Math.max(...found.map(({ sentLsn }) => sentLsn));
    return {
      candidates: pids(found.filter(({ sentLsn }) => best - sentLsn < FAR_BEHIND)),
      resumable: pids(readers.filter(({ failover }) => failover)),
      caughtUp: pids(
        readers.filter(
          (one) => one.logical && one.idle && one.availableLsn - one.sentLsn < CAUGHT_UP,
        ),
      ),
    };
  } catch (error) {
    parts.log('info', `could not list the WAL readers before the stop: ${messageOf(error)}`);
    return { candidates: null, caughtUp: new Set() };
  }
}

export class StuckSenders {
  readonly #parts: Parts;
  readonly #postmaster: ProcessIdentity;
  readonly #candidates: Senders['candidates'];
  readonly #caughtUp: Senders['caughtUp'];
  readonly #resumable: Senders['resumable'];
  /** When the shutdown last waited for anything but walsenders. */
  #since: number;
  #candidatesReadAt: number;
  #candidatesIo: ProgressMark = null;
  #wakeups = new Map<number, number>();
  #checkpointer: { readonly io: ProgressMark; readonly wakeups: number } | null = null;
  readonly #reported = new Set<number>();

  constructor(
    parts: Parts,
    postmaster: ProcessIdentity,
    { candidates, caughtUp, resumable }: Senders,
  ) {
    this.#parts = parts;
    this.#postmaster = postmaster;
    this.#candidates = candidates;
    this.#caughtUp = caughtUp;
    this.#resumable = resumable;
    this.#since = parts.clock.now();
    this.#candidatesReadAt = this.#since;
  }

  /**
   * Call it repeatedly: after one SIGTERM a walsender may block in sending its error message.
   * SIGQUIT is no option, as before the checkpoint it counts as a crash.
   */
  terminateOverdue(glance: ControlHeader | null, children: Children): void {
    const { clock, instance, log } = this.#parts;
    const now = clock.now();
    const isCandidate = ({ pid }: ProcessIdentity): boolean => this.#candidates?.has(pid) !== false;
    const candidatesIo = ioOf(children.ofKind('walsender').filter(isCandidate));
    if (this.#candidates !== null && candidatesIo !== this.#candidatesIo)
      this.#candidatesReadAt = now;
    this.#candidatesIo = candidatesIo;
    if (!this.#waitsForSenders(glance, children)) this.#since = now;
    const unanswered = this.#idleCaughtUp(children);
    if (now - this.#since < REPLY_MS) return;
    for (const sender of children.ofKind('walsender'))
      if (this.#resumable?.has(sender.pid)) signalProcess(sender, 'SIGTERM');
    const overdue = now - this.#since >= SUBSCRIBER_GRACE_MS;
    const candidatesToo = now - Math.max(this.#since, this.#candidatesReadAt) >= CANDIDATE_GRACE_MS;
    const senders = instance
      .walSenders(this.#postmaster)
      .filter((one) =>
        overdue ? candidatesToo || !isCandidate(one) : unanswered.includes(one.pid),
      );
    for (const sender of senders) signalProcess(sender, 'SIGTERM');
    if (senders.every(({ pid }) => this.#reported.has(pid))) return;
    for (const { pid } of senders) this.#reported.add(pid);
    log(
      'warning',
      `terminating ${senders.length} walsenders that delay the shutdown: their clients ${overdue ? 'read too slowly, or not at all' : 'have been sent everything, and do not reply'}`,
    );
  }

  /**
   * Returns the caught-up walsenders that were not woken since the last call. A walsender that is sending sleeps on its
   * socket, while one that awaits the last reply spins.
   */
  #idleCaughtUp(children: Children): readonly number[] {
    const before = this.#wakeups;
    const senders = children.ofKind('walsender').filter(({ pid }) => this.#caughtUp.has(pid));
    this.#wakeups = new Map(senders.map((one) => [one.pid, wakeupsOf(one.pid)]));
    return [...this.#wakeups].filter(([pid, mark]) => before.get(pid) === mark).map(([pid]) => pid);
  }

  /** The checkpointer polls while it waits for walsenders. If it writes or is blocked, it is itself the delay. */
  #waitsForSenders(glance: ControlHeader | null, children: Children): boolean {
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
