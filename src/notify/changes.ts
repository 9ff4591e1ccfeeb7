/** Compares the conditions with what was announced, and holds back short and flapping ones. No I/O. */
import { scaled } from '../base/time-scale.ts';
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import { beganTogether } from '../protocol/health.ts';
import type { Condition } from './events.ts';
import { DAMAGED, keyOf, SYMPTOMS, toldIn } from './incidents.ts';
import {
  type Journal,
  type Origin,
  recentOf,
  type Topic,
  withMessage,
  withoutDelivery,
  withSilence,
} from './journal.ts';
import type { Content, Message, ToldFinding } from './message.ts';

/** A change must be seen again after this long. Members notice a finding at different times. */
const SETTLE_MS = scaled(8000);
/** A topic flaps from its third appearance in an hour, which is its fifth message. */
const FLAPPING_MESSAGES = 5;
const FIRST_HOLD_MS = scaled(2 * 60_000);
const LONGEST_HOLD_MS = scaled(15 * 60_000);
/** An incident that is ending passes through milder stages, which the all-clear makes obsolete. */
const MILDER_MS = scaled(60_000);
/** Whoever works on an incident needs to hear at once of a further error, but not of each warning that follows it. */
const WIDER_MS = scaled(5 * 60_000);
/** If the other members run, their message should come first, because they know whether writes work. */
const ISOLATION_MS = scaled(24_000);
/** How long after its first finding an incident waits for the checks. With the time until a round, that is under a minute. */
export const CAUSE_MS = scaled(35_000);
/** The same for a member that is down. The costly checks cannot examine it, so only the probes of its machine can add a cause. */
const MEMBER_DOWN_MS = scaled(15_000);
/** Damage counts at once, but a damaged primary hands over within seconds, and the message about that failover tells both. */
const HANDOVER_MS = scaled(15_000);

export interface Change {
  readonly key: string;
  /** `wider`: an open incident has a further warning. `milder`: it continues without one of its errors or its first finding. */
  readonly kind: 'worse' | 'wider' | 'milder' | 'cleared' | 'silenced';
  readonly topic: Topic | undefined;
  readonly content: Content;
  /** Another message has told it, so it is only recorded. */
  readonly isTold: boolean;
}

export function differences({ topics }: Journal, conditions: readonly Condition[]): Change[] {
  const announced = new Map(topics.map((topic) => [topic.key, topic]));
  const present = new Map(conditions.toReversed().map((one) => [one.key, one]));
  const changes = [...present.values()].reverse().flatMap((condition): Change[] => {
    const { key, content } = condition;
    const topic = announced.get(key);
    const kind = kindOf(condition, topic);
    const isTold = topics.some((one) => isInFailover(one, content, topic));
    return kind === null ? [] : [{ key, kind, topic, content, isTold }];
  });
  for (const topic of topics) {
    const { event, state, title, finding, findings = [], machines, at, id } = topic.last;
    if (state !== 'open' || present.has(topic.key)) continue;
    // The title names only the first finding.
    const ended = new Set(
      findings.map((one) => (one.member ? `${one.id} on ${one.member}` : one.id)),
    );
    const details = [
      ...(findings.length > 1 ? [`All its findings have ended: ${[...ended].join(', ')}.`] : []),
      `Announced at ${at}, id ${id}`,
    ];
    const content: Content = {
      ...{ event, state: 'cleared', severity: 'info' },
      ...{ title, details, finding, machines },
    };
    const isTold = event === 'isolated' && topics.some((one) => isOtherSideOf(topic, one));
    changes.push({ key: topic.key, kind: 'cleared', topic, content, isTold });
  }
  return changes;
}

/** Whether `candidate` is a failover whose message has described the incident as it is now. */
function isInFailover(candidate: Topic, { findings }: Content, topic: Topic | undefined): boolean {
  const { last } = candidate;
  if (last.event !== 'failover' || (topic && topic.last.at > last.at)) return false;
  return findings?.every((one) => toldIn(last, one)?.severity === one.severity) === true;
}

/** While a member is isolated, the others report that they have lost it. Their all-clear ends both reports. */
function isOtherSideOf({ last: isolation }: Topic, { last }: Topic): boolean {
  const [member = ''] = isolation.machines ?? [];
  return (
    last.event === 'finding' &&
    last.machines?.includes(member) === true &&
    (last.state === 'open'
      ? beganTogether(String(last.finding?.since), isolation.at)
      : last.at > isolation.at)
  );
}

function kindOf({ key, muted, content }: Condition, topic?: Topic): Change['kind'] | null {
  const isOpen = topic !== undefined && !topic.silenced && topic.last.state === 'open';
  if (muted) return muted === 'silence' && isOpen ? 'silenced' : null;
  if (!isOpen) return 'worse';
  const { last } = topic;
  const { findings = [] } = content;
  // The first finding counts as told even if it has been away, because its all-clear was held back then.
  const toldSeverity = (one: ToldFinding): Message['severity'] | undefined =>
    keyOf(one) === key
      ? (last.findings?.find((told) => keyOf(told) === key) ?? (last.findings ? undefined : last))
          ?.severity
      : toldIn(last, one)?.severity;
  if (findings.some((one) => one.severity === 'error' && toldSeverity(one) !== 'error'))
    return 'worse';
  const hasEnded = (told: ToldFinding, index: number): boolean =>
    (index === 0 || told.severity === 'error') &&
    !findings.some((one) => keyOf(one) === keyOf(told) && one.severity === told.severity);
  if (content.severity !== last.severity || last.findings?.some(hasEnded)) return 'milder';
  return findings.some((one) => toldSeverity(one) === undefined) ? 'wider' : null;
}

/** How long an improvement must last after this many recent messages. */
function holdMs(messages: number): number {
  if (messages < FLAPPING_MESSAGES) return SETTLE_MS;
  const repeats = Math.floor((messages - FLAPPING_MESSAGES) / 2);
  return Math.min(LONGEST_HOLD_MS, FIRST_HOLD_MS * 2 ** repeats);
}

function delayOf({ kind, topic, content, isTold }: Change, wallMs: number): number {
  const hold = holdMs(recentOf(topic, wallMs).length);
  // The warning that follows a repair needs a run of the costly checks.
  const wasDamaged = topic?.last.findings?.some(({ id }) => id === DAMAGED);
  if (kind === 'cleared') return wasDamaged ? Math.max(hold, MILDER_MS) : hold;
  if (isTold) return 0;
  if (kind === 'milder') return Math.max(hold, MILDER_MS);
  if (kind === 'wider') return WIDER_MS;
  // The checks have already waited before they show a finding.
  return content.event === 'finding' ? 0 : ISOLATION_MS;
}

/**
 * A symptom is confirmed sooner than its cause, which may take a login to every member to find. The first message about an
 * incident therefore waits while the checks are confirming something. It does not wait if the writes have stopped,
 * or if it has an error that is no symptom.
 */
export function awaitsCause(
  { topic, content, isTold }: Pick<Change, 'content'> & Partial<Change>,
  { health }: ClusterStatus,
  wallMs: number,
): boolean {
  if (isTold || topic?.last.state === 'open') return false;
  // Commits also wait for a few seconds before a primary continues alone. A lasting stop is an error.
  const haveStopped =
    content.severity === 'error' && ['wait', 'fail'].includes(health?.verdict?.writes ?? '');
  if (!health?.confirming || haveStopped) return false;
  if (content.findings?.some(({ id, severity }) => severity === 'error' && !SYMPTOMS.test(id)))
    return false;
  const ages = content.findings?.map(({ since }) => Math.abs(wallMs - Date.parse(since)));
  const isDown = content.findings?.some(({ id }) => id === 'failover.member-down');
  return ages?.every((age) => age < (isDown ? MEMBER_DOWN_MS : CAUSE_MS)) === true;
}

export function awaitsHandover(
  { topic, content, isTold }: Change,
  { leader, state }: ClusterStatus,
  wallMs: number,
): boolean {
  if (isTold || topic?.last.state === 'open') return false;
  const isMoving = state === 'failover_in_progress' || state === 'failover_complete';
  const mayHandOver = ({ id, member, since }: ToldFinding): boolean =>
    id === DAMAGED &&
    (isMoving || member === leader?.name) &&
    Math.abs(wallMs - Date.parse(since)) < HANDOVER_MS;
  return content.findings?.some(mayHandOver) === true;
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
  if (change.isTold) return withoutDelivery(journal, { key, content }, origin);
  const messages = recentOf(topic, origin.now).length + 1;
  const details = [...content.details];
  if (kind === 'worse' && messages >= FLAPPING_MESSAGES)
    details.push(
      `This keeps returning. It is announced as cleared once it has been gone for ${holdMs(messages) / 60_000} minutes.`,
    );
  return withMessage(journal, { key, content: { ...content, details } }, origin);
}
