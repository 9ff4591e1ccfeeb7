/** This member's copy of the journal: saved in state_dir, and merged with the other members' over REST. */
import { z } from 'zod';
import { decodeJson } from '../base/json-file.ts';
import { SingleFlight } from '../base/single-flight.ts';
import type { Context } from './context.ts';
import {
  type Journal,
  journalSchema,
  merged,
  newJournal,
  type Origin,
  onlyFor,
  overflowOf,
  withDropped,
  withoutOldTopics,
} from './journal.ts';
import type { PeerState } from './peers.ts';

const fileSchema = z.object({
  cluster: z.string(),
  journal: journalSchema,
  /** Each other member's name and REST URL, for a start without etcd. */
  addresses: z.array(z.tuple([z.string(), z.string()])),
});

export class SharedJournal {
  /** The members with notifications that answered the last time. */
  peers: readonly PeerState[] = [];
  /** The members that did not answer. */
  unreachable: readonly string[] = [];
  syncedAt: number | null = null;
  readonly #context: Context;
  readonly #sync = new SingleFlight(() => this.#askPeers());
  #journal: Journal;
  #addresses = new Map<string, string>();

  constructor(context: Context) {
    this.#context = context;
    this.#journal = newJournal(context.clock.wall().getTime());
  }

  get journal(): Journal {
    return this.#journal;
  }

  get reachesNobody(): boolean {
    return this.unreachable.length > 0 && this.unreachable.length >= this.#addresses.size;
  }

  get ownReceivers(): ('webhook' | 'command')[] {
    return (['webhook', 'command'] as const).filter((one) => one in this.#context.settings());
  }

  /** A missing or damaged file is made up for by the other members' copies. */
  async load(): Promise<void> {
    const text = await this.#context.file.load().catch(() => null);
    const data = decodeJson(text, fileSchema);
    if (data?.cluster !== this.#context.cluster) return;
    this.#journal = data.journal;
    this.#addresses = new Map(data.addresses);
  }

  origin(): Origin {
    const { cluster, name: author, clock } = this.#context;
    const all = [...this.ownReceivers, ...this.peers.flatMap(({ receivers }) => receivers)];
    return { cluster, author, receivers: [...new Set(all)], now: clock.wall().getTime() };
  }

  /** Applies the limits. It does not wait for the disk, which may be the very thing that has failed. */
  update(journal: Journal): void {
    const origin = this.origin();
    const overflow = overflowOf(journal);
    for (const { message } of overflow)
      this.#context.log(
        'warning',
        `the notification queue is full; dropped ${message.id}: ${JSON.stringify(message.title)}`,
      );
    // A journal that was begun under a clock that was ahead would take every failover until that date for an old one.
    const startedAt = Math.min(journal.startedAt, origin.now);
    const limited = withoutOldTopics(withDropped(journal, overflow, origin), origin.now);
    this.#journal = { ...limited, startedAt };
    this.#save();
  }

  /**
   * Forgets the members that neither answer nor have a key, because another machine may get their address.
   * @returns whether there is a new member
   */
  keepMembers(answering: readonly string[]): boolean {
    const names = [...answering, ...this.#context.members().map(({ name }) => name)];
    this.#addresses = new Map([...this.#addresses].filter(([name]) => names.includes(name)));
    return this.#learnAddresses();
  }

  sync(): Promise<void> {
    return this.#sync.run();
  }

  #learnAddresses(): boolean {
    const before = this.#addresses.size;
    for (const { name, apiUrl } of this.#context.members())
      if (apiUrl !== null && name !== this.#context.name) this.#addresses.set(name, apiUrl);
    return this.#addresses.size > before;
  }

  async #askPeers(): Promise<void> {
    const { cluster, clock, askPeer } = this.#context;
    this.#learnAddresses();
    const answers = await Promise.all(
      [...this.#addresses].map(async ([name, url]) => ({ name, answer: await askPeer(url) })),
    );
    this.unreachable = answers.flatMap(({ name, answer }) =>
      answer === 'unreachable' ? name : [],
    );
    this.peers = answers.flatMap(({ name, answer }) =>
      typeof answer === 'object' && answer.cluster === cluster && answer.name === name
        ? answer
        : [],
    );
    this.syncedAt = clock.now();
    const all = this.peers.reduce((sum, { journal }) => merged(sum, journal), this.#journal);
    this.update(onlyFor(all, this.origin().receivers));
  }

  #save(): void {
    const { cluster, file } = this.#context;
    const journal = this.#journal;
    const text = JSON.stringify({ cluster, journal, addresses: [...this.#addresses] });
    void file.save(text)?.then(() => journal === this.#journal || this.#save());
  }
}
