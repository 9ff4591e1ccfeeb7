/** Runs the notifications of one daemon. Each receiver has its own task, so one that hangs delays no other. */

import { randomUUID } from 'node:crypto';
import { Background } from '../base/background.ts';
import { untilTick } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { scaled } from '../base/time-scale.ts';
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import {
  RECEIVERS,
  type Receiver,
  type ReceiverStatus,
  type TestReply,
} from '../protocol/notifications.ts';
import { Announcer } from './announcer.ts';
import { Attempts } from './attempts.ts';
import type { Context } from './context.ts';
import { type Entry, pendingFor, withDone } from './journal.ts';
import { idOf, type Message } from './message.ts';
import { isSender, type PeerState } from './peers.ts';
import { SharedJournal } from './shared-journal.ts';
import { type Outcome, settingsFault } from './transport.ts';

const TICK_MS = 1000;
const HEARTBEAT_MS = scaled(60_000);

export class Notifier {
  readonly #context: Context;
  readonly #shared: SharedJournal;
  readonly #announcer: Announcer;
  readonly #attempts: Readonly<Record<Receiver, Attempts>>;
  readonly #tasks: Background;
  readonly #closed = new AbortController();
  /** The latest status, until it has been compared with the journal. */
  #status: ClusterStatus | null = null;

  constructor(context: Context) {
    const attempts = (): Attempts => new Attempts(context.clock);
    this.#context = context;
    this.#shared = new SharedJournal(context);
    this.#announcer = new Announcer(context, this.#shared);
    this.#attempts = { webhook: attempts(), command: attempts(), heartbeat: attempts() };
    this.#tasks = new Background(context.clock, (_task, error) =>
      context.log(
        'error',
        `unexpected error in the notifications, please report it as a bug: ${messageOf(error)}`,
      ),
    );
    this.#tasks.start('loop', 0, () => this.#loop());
  }

  /** Cancels the running attempts without waiting. Their messages stay in the journal. */
  close(): void {
    this.#closed.abort();
  }

  observe(status: ClusterStatus): void {
    this.#status = status;
    this.#announcer.observe(status);
  }

  settingsChanged(): void {
    for (const receiver of RECEIVERS) this.#attempts[receiver].wait(0);
  }

  peerState(): PeerState {
    const { cluster, name } = this.#context;
    const { journal, ownReceivers: receivers } = this.#shared;
    const failing = receivers.filter((one) => this.#attempts[one].failure !== null);
    const { rank, silent } = this.#announcer;
    return { cluster, name, rank, silent, receivers, failing, journal };
  }

  receivers(): ReceiverStatus[] {
    const settings = this.#context.settings();
    return this.#configured().map((receiver) => ({
      receiver,
      pending: pendingFor(this.#shared.journal, receiver).length,
      failure: settingsFault(settings, receiver) ?? this.#attempts[receiver].lastingFailure,
    }));
  }

  /** Tries each receiver once, ahead of the queue. */
  async test(): Promise<TestReply> {
    const message: Message = {
      id: idOf(randomUUID()),
      event: 'test',
      state: null,
      severity: 'info',
      at: this.#context.clock.wall().toISOString(),
      title: `Test message from ${this.#context.name}.`,
      details: [],
    };
    const results = this.#configured().map(async (receiver) => {
      const sent = await this.#send(receiver, receiver === 'heartbeat' ? null : message);
      const attempts = this.#attempts[receiver];
      if (sent.ok && attempts.failure !== null) attempts.reset();
      return { receiver, ok: sent.ok, text: sent.text + (sent.output ?? '') };
    });
    return { results: await Promise.all(results) };
  }

  #configured(): Receiver[] {
    return RECEIVERS.filter((receiver) => receiver in this.#context.settings());
  }

  async #loop(): Promise<void> {
    const { signal } = this.#closed;
    await this.#shared.load();
    await this.#shared.sync();
    while (!signal.aborted) {
      this.#tasks.start('failovers', 0, async () => this.#announcer.announceFailovers());
      this.#tasks.start('discarded commits', 0, () => this.#announcer.announceDiscarded());
      this.#tasks.start('findings', 0, () => this.#announceChanges());
      for (const one of this.#configured())
        this.#tasks.start(one, 0, () => (one === 'heartbeat' ? this.#beat() : this.#deliver(one)));
      await this.#context.clock.wait(untilTick(this.#context.clock, TICK_MS), signal);
    }
  }

  async #announceChanges(): Promise<void> {
    const status = this.#status;
    this.#status = null;
    if (status !== null) await this.#announcer.announceChanges(status, () => this.peerState());
  }

  /** The heartbeat also stops with the checks, because this daemon could then report no finding. */
  async #beat(): Promise<void> {
    const attempts = this.#attempts.heartbeat;
    if (!attempts.isDue || this.#announcer.rank === 0) return;
    if (await this.#attempt('heartbeat', null)) attempts.wait(HEARTBEAT_MS);
  }

  async #deliver(receiver: Receiver): Promise<void> {
    const shared = this.#shared;
    while (!this.#closed.signal.aborted) {
      if (pendingFor(shared.journal, receiver).length === 0)
        return this.#attempts[receiver].reset();
      const entry = this.#attempts[receiver].isDue ? await this.#nextToSend(receiver) : undefined;
      if (entry === undefined || !(await this.#attempt(receiver, entry.message))) return;
      shared.update(withDone(shared.journal, { ...entry, receivers: [receiver] }));
    }
  }

  async #nextToSend(receiver: Receiver): Promise<Entry | undefined> {
    const attempts = this.#attempts[receiver];
    const next = (): Entry | undefined => attempts.next(pendingFor(this.#shared.journal, receiver));
    // The author asks nobody first: after a failover it would wait for the dead primary.
    if (next()?.author !== this.#context.name || attempts.failure !== null)
      await this.#shared.sync();
    const entry = next();
    if (entry === undefined || this.#closed.signal.aborted) return undefined;
    const sends = isSender(this.peerState(), this.#shared.peers, receiver, entry);
    return sends || !attempts.defer(entry.message.id) ? entry : undefined;
  }

  async #attempt(receiver: Receiver, message: Message | null): Promise<boolean> {
    const { log } = this.#context;
    const attempts = this.#attempts[receiver];
    const outcome = await this.#send(receiver, message);
    if (this.#closed.signal.aborted) return false;
    if (!outcome.ok && outcome.text !== attempts.failure)
      log('warning', `notify-${receiver}: ${outcome.text}; retrying`);
    if (outcome.ok && message)
      log('info', `notify-${receiver}: delivered ${message.id} (${message.event})`);
    attempts.record(outcome, message?.id);
    return outcome.ok;
  }

  #send(receiver: Receiver, message: Message | null): Promise<Outcome> {
    const { transport, cluster, name: sender } = this.#context;
    const outgoing = message && { ...message, cluster, sender };
    return transport.send(receiver, outgoing, this.#closed.signal);
  }
}
