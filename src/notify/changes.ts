/** Compares the conditions with what was announced, and holds back short and flapping ones. No I/O. */
import { scaled } from '../base/time-scale.ts';
import type { Condition } from './events.ts';
import {
  type Journal,
  type Origin,
  recentOf,
  type Topic,
  withMessage,
  withSilence,
} from './journal.ts';
import type { Content } from './message.ts';

/** A change must be seen again after this long. Members notice a finding at different times. */
const SETTLE_MS = scaled(8000);
/** A topic flaps from its third appearance in an hour, which is its fifth message. */
const FLAPPING_MESSAGES = 5;
const FIRST_HOLD_MS = scaled(2 * 60_000);
const LONGEST_HOLD_MS = scaled(15 * 60_000);
const LEVELS = { info: 0, warning: 1, error: 2 } as const;

export interface Change {
  readonly key: string;
  readonly kind: 'worse' | 'better' | 'silenced';
  readonly topic: Topic | undefined;
  readonly content: Content;
}

export function differences({ topics }: Journal, conditions: readonly Condition[]): Change[] {
  const announced = new Map(topics.map((topic) => [topic.key, topic]));
  const present = new Map(conditions.toReversed().map((one) => [one.key, one]));
  const changes = [...present.values()].reverse().flatMap((condition): Change[] => {
    const { key, content } = condition;
    const topic = announced.get(key);
    const kind = kindOf(condition, topic);
    return kind === null ? [] : [{ key, kind, topic, content }];
  });
  for (const topic of topics) {
    const { event, state, title, finding } = topic.last;
    if (state !== 'open' || present.has(topic.key)) continue;
    const details = [`Announced at ${topic.last.at}, id ${topic.last.id}`];
    const content: Content = { event, state: 'cleared', severity: 'info', title, details, finding };
    changes.push({ key: topic.key, kind: 'better', topic, content });
  }
  return changes;
}

function kindOf({ muted, content }: Condition, topic: Topic | undefined): Change['kind'] | null {
  const before = topic === undefined || topic.silenced ? 0 : LEVELS[topic.last.severity];
  if (muted) return muted === 'silence' && before > 0 ? 'silenced' : null;
  if (LEVELS[content.severity] === before) return null;
  return LEVELS[content.severity] > before ? 'worse' : 'better';
}

/** How long an improvement must last after this many recent messages. */
function holdMs(messages: number): number {
  if (messages < FLAPPING_MESSAGES) return SETTLE_MS;
  const repeats = Math.floor((messages - FLAPPING_MESSAGES) / 2);
  return Math.min(LONGEST_HOLD_MS, FIRST_HOLD_MS * 2 ** repeats);
}

function delayOf({ kind, topic, content }: Change, wallMs: number): number {
  if (kind === 'better') return holdMs(recentOf(topic, wallMs).length);
  // The checks have already waited before they show a finding.
  return content.event === 'finding' ? 0 : SETTLE_MS;
}

export class ChangeTimer {
  #since = new Map<string, number>();

  /** Takes all present differences, and returns those that have lasted long enough. */
  due(changes: readonly Change[], now: number, wallMs: number): Change[] {
    const before = this.#since;
    this.#since = new Map();
    return changes.filter((change) => {
      const name = `${change.kind} ${change.topic?.sequence} ${change.key}`;
      const since = before.get(name) ?? now;
      this.#since.set(name, since);
      return now - since >= delayOf(change, wallMs);
    });
  }
}

export function withChange(journal: Journal, change: Change, origin: Origin): Journal {
  const { key, kind, topic, content } = change;
  if (kind === 'silenced' && topic) return withSilence(journal, topic);
  const messages = recentOf(topic, origin.now).length + 1;
  const details = [...content.details];
  if (kind === 'worse' && messages >= FLAPPING_MESSAGES)
    details.push(
      `This keeps returning. It is announced as cleared once it has been gone for ${holdMs(messages) / 60_000} minutes.`,
    );
  return withMessage(journal, { key, content: { ...content, details } }, origin);
}
