/**
 * What the cluster has announced, and what it has yet to deliver. Every member keeps a copy and merges the others'
 * into it, so a message outlives its author without etcd. Pure.
 */
import { z } from 'zod';
import { type Content, clipped, idOf, messageSchema } from './message.ts';

export const MAX_PENDING = 200;
/** The journal must fit into one answer of the REST API. */
const MAX_PENDING_BYTES = 400_000;
/** For each kind of event. It exceeds the list of failovers, or those would be announced again. */
const MAX_CLOSED_TOPICS = 100;
/** Members that start together get the same epoch without asking each other. */
const EPOCH_MS = 600_000;
const RECENT_MS = 3_600_000;
const MAX_RECENT = 12;
const MAX_DROPPED_TITLES = 20;
const DROPPED = 'dropped';

/** One finding, failover or other subject. Its messages are numbered, and delivered in that order. */
const topicSchema = z.object({
  key: z.string(),
  sequence: z.int(),
  /** Without its details. */
  last: messageSchema,
  silenced: z.boolean(),
  /** The times of its latest messages, epoch ms. */
  recent: z.array(z.number()),
  /** By receiver, the last number that was delivered or dropped. */
  done: z.record(z.string(), z.int()),
});

const entrySchema = z.object({
  key: z.string(),
  sequence: z.int(),
  /** The member that sends it, if it can. */
  author: z.string(),
  receivers: z.array(z.string()),
  message: messageSchema,
});

export const journalSchema = z.object({
  /** Earlier failovers are not announced. Epoch ms. */
  startedAt: z.number(),
  /** Part of each id, so that a forgotten topic does not repeat its ids. */
  epoch: z.int(),
  topics: z.array(topicSchema),
  pending: z.array(entrySchema),
});

export type Topic = z.infer<typeof topicSchema>;
export type Entry = z.infer<typeof entrySchema>;
export type Journal = z.infer<typeof journalSchema>;

export interface Origin extends Pick<Entry, 'author' | 'receivers'> {
  readonly cluster: string;
  /** Epoch ms. */
  readonly now: number;
}

export interface Announcement {
  readonly key: string;
  readonly content: Content & { readonly id?: string };
}

export function newJournal(now: number): Journal {
  return { startedAt: now, epoch: Math.floor(now / EPOCH_MS), topics: [], pending: [] };
}

export const topicOf = ({ topics }: Journal, key: string): Topic | undefined =>
  topics.find((topic) => topic.key === key);

export const pendingFor = ({ pending }: Journal, receiver: string): Entry[] =>
  pending.filter(({ receivers }) => receivers.includes(receiver));

export const recentOf = (topic: Topic | undefined, now: number): number[] =>
  topic?.recent.filter((at) => Math.abs(now - at) < RECENT_MS) ?? [];

export function merged(own: Journal, other: Pick<Journal, 'topics'> & Partial<Journal>): Journal {
  const topics = new Map(own.topics.map((topic) => [topic.key, topic]));
  for (const topic of other.topics) {
    const known = topics.get(topic.key) ?? topic;
    const done = { ...known.done };
    for (const [receiver, sequence] of Object.entries(topic.done))
      done[receiver] = Math.max(sequence, done[receiver] ?? 0);
    topics.set(topic.key, { ...(topic.sequence > known.sequence ? topic : known), done });
  }
  const entries = new Map<string, Entry>();
  for (const entry of [...own.pending, ...(other.pending ?? [])]) {
    const { key, sequence } = entry;
    const known = entries.get(`${sequence} ${key}`) ?? entry;
    const receivers = [...new Set([...known.receivers, ...entry.receivers])].filter(
      (receiver) => sequence > (topics.get(key)?.done[receiver] ?? 0),
    );
    // Two members may have written the same message. All copies must name the same author.
    entries.set(`${sequence} ${key}`, {
      ...(entry.author < known.author ? entry : known),
      receivers,
    });
  }
  return {
    startedAt: Math.min(own.startedAt, other.startedAt ?? own.startedAt),
    epoch: Math.max(own.epoch, other.epoch ?? 0),
    topics: [...topics.values()],
    pending: [...entries.values()]
      .filter(({ receivers }) => receivers.length > 0)
      .sort((a, b) => Date.parse(a.message.at) - Date.parse(b.message.at)),
  };
}

export function withMessage(
  journal: Journal,
  { key, content }: Announcement,
  { cluster, now, author, receivers }: Origin,
): Journal {
  const before = topicOf(journal, key);
  const sequence = (before?.sequence ?? 0) + 1;
  // The id holds nothing that a member measures, so the next author derives the same one.
  const id = idOf(cluster, journal.epoch, key, sequence, content.severity);
  const message = { id, ...content, at: new Date(now).toISOString() };
  const recent = [...recentOf(before, now), now].slice(-MAX_RECENT);
  const last = { ...message, details: [] };
  return merged(journal, {
    topics: [{ key, sequence, last, silenced: false, recent, done: {} }],
    pending: [{ key, sequence, author, receivers, message }],
  });
}

export function withSilence(journal: Journal, topic: Topic): Journal {
  return merged(journal, { topics: [{ ...topic, sequence: topic.sequence + 1, silenced: true }] });
}

/** Records a change that another message has already told. */
export function withoutDelivery(journal: Journal, told: Announcement, origin: Origin): Journal {
  return withMessage(journal, told, { ...origin, receivers: [] });
}

export function withDone(journal: Journal, { key, sequence, receivers }: Entry): Journal {
  const topic = topicOf(journal, key);
  const done = Object.fromEntries(receivers.map((receiver) => [receiver, sequence]));
  return topic === undefined ? journal : merged(journal, { topics: [{ ...topic, done }] });
}

/** Forgets the messages for receivers that were removed. */
export function onlyFor(journal: Journal, configured: readonly string[]): Journal {
  const pending = journal.pending.flatMap((entry) => {
    const receivers = entry.receivers.filter((one) => configured.includes(one));
    return receivers.length > 0 ? [{ ...entry, receivers }] : [];
  });
  return { ...journal, pending };
}

/** The entries beyond the queue's limits: first those that a later message outdates, then the oldest. */
export function overflowOf(journal: Journal): Entry[] {
  const entries = journal.pending.filter(({ key }) => key !== DROPPED);
  const isOutdated = ({ key, sequence }: Entry): boolean =>
    entries.some((other) => other.key === key && other.sequence > sequence);
  let bytes = 0;
  return [...entries.filter(isOutdated), ...entries.filter((entry) => !isOutdated(entry))]
    .reverse()
    .filter((entry, index) => {
      bytes += Buffer.byteLength(JSON.stringify(entry));
      return index >= MAX_PENDING || bytes > MAX_PENDING_BYTES;
    })
    .reverse();
}

/** Replaces the entries, and an earlier message about dropped ones, by one message that lists them. */
export function withDropped(journal: Journal, entries: readonly Entry[], origin: Origin): Journal {
  if (entries.length === 0) return journal;
  const replaced = [...journal.pending.filter(({ key }) => key === DROPPED).slice(-1), ...entries];
  const dropped = replaced.reduce((sum, { message }) => sum + (message.dropped ?? 1), 0);
  const details = replaced
    .flatMap(({ key, message: { at, state, event, title, details } }) =>
      key === DROPPED ? details : `${at} ${state ?? event}: ${clipped(title, 120)}`,
    )
    .slice(-MAX_DROPPED_TITLES);
  const title = `The queue was full and dropped ${dropped} of its messages. tenurectl doctor shows the present state.`;
  return withMessage(
    replaced.reduce(withDone, journal),
    {
      key: DROPPED,
      content: { event: DROPPED, state: null, severity: 'warning', title, details, dropped },
    },
    { ...origin, receivers: [...new Set(replaced.flatMap(({ receivers }) => receivers))] },
  );
}

export function withoutOldTopics(journal: Journal, now: number): Journal {
  const closed = journal.topics
    .filter(
      ({ key, last }) => last.state !== 'open' && !journal.pending.some((one) => one.key === key),
    )
    .sort((a, b) => Date.parse(b.last.at) - Date.parse(a.last.at));
  const old = [...Map.groupBy(closed, ({ last }) => last.event).values()].flatMap((topics) =>
    topics.slice(MAX_CLOSED_TOPICS),
  );
  if (old.length === 0) return journal;
  const topics = journal.topics.filter((topic) => !old.includes(topic));
  return { ...journal, topics, epoch: Math.max(journal.epoch, newJournal(now).epoch) };
}
