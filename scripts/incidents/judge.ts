/** The rules that the messages about every incident must meet. Pure. */
import { type Message, PROMPT } from '../../src/notify/message.ts';
import type { Fault } from './catalogue.ts';

export const FIRST_MESSAGE_MS = 60_000;
const MOST_MESSAGES = 2;
const ALL_WELL = { writes: 'work', copies: 2 };
const DESTRUCTIVE =
  /\b(reinit|member remove|recover|restore|failover --|rm -|DROP |TRUNCATE |pg_drop_replication_slot)/;
const CONDITIONAL = /^(Only if|If|Unless) /;

export interface Step {
  readonly text: string;
  readonly command: string | null;
}

export interface Observed {
  /** With the time since the fault was planted. */
  readonly messages: readonly (Message & { readonly afterMs: number })[];
  /** The machines that the first message must name. */
  readonly names: readonly string[];
  /** Whether the application could commit when the first message arrived. */
  readonly couldWrite: boolean;
  /** The member that was the primary then. */
  readonly primary: string | undefined;
  /** The findings that were open at the end of the fault, and that no message had described. Another one was due for them. */
  readonly untold: readonly string[];
}

export function stepsOf({ details }: Pick<Message, 'details'>): Step[] {
  return details.flatMap((line, index) => {
    const next = details[index + 1] ?? '';
    const command = next.startsWith(PROMPT) ? next.slice(PROMPT.length) : null;
    return line.startsWith('Remedy: ') ? { text: line.slice('Remedy: '.length), command } : [];
  });
}

export const isDestructive = ({ text, command }: Step): boolean =>
  DESTRUCTIVE.test(command ?? '') || DESTRUCTIVE.test(/tenurectl .*/.exec(text)?.[0] ?? '');

/** @returns one sentence for each broken rule */
export function judge(fault: Fault | undefined, observed: Observed): string[] {
  const { messages } = observed;
  if (fault === undefined)
    return messages.map(({ title }) => `Planned maintenance sent a message: ${title}`);
  return [
    ...judgeFirst(fault, observed),
    ...judgeCount(fault, observed),
    ...(fault.needsDeletion ? [] : messages.flatMap((one) => [...judgeSteps(one, observed)])),
  ];
}

function* judgeFirst(fault: Fault, { messages, names, couldWrite }: Observed): Generator<string> {
  const [first] = messages;
  if (first === undefined) return yield 'No message arrived.';
  if (first.afterMs > FIRST_MESSAGE_MS)
    yield `The first message took ${Math.round(first.afterMs / 1000)} s.`;
  const causes = first.details.filter((line) => /^(Cause|Also): /.test(line));
  const headlines = [first.title, ...causes].join('\n');
  for (const name of names)
    if (!headlines.includes(name)) yield `The first message does not name ${name}.`;
  if (!fault.cause.test(headlines)) yield `The first message lacks the cause ${fault.cause}.`;
  const { writes, copies } = fault.writes ?? ALL_WELL;
  if (first.writes !== writes || first.copies !== copies)
    yield `The first message has the writes "${first.writes}" with ${first.copies} copies, and not "${writes}" with ${copies}.`;
  if (couldWrite !== (writes === 'work'))
    yield `The application could ${couldWrite ? '' : 'not '}write.`;
}

/** Discarded commits are a loss of their own, and are known only when the machine returns. */
function* judgeCount({ leaves }: Fault, { messages, untold }: Observed): Generator<string> {
  const {
    cleared = [],
    discarded = [],
    alerts = [],
  } = Object.groupBy(messages, ({ state, event }) => {
    if (state === 'cleared') return state;
    return event === 'discarded' ? event : 'alerts';
  });
  if (alerts.length + Number(untold.length > 0) > MOST_MESSAGES)
    yield `There were ${alerts.length} messages${untold.length > 0 ? `, and another was due for ${untold.join(', ')}` : ''}.`;
  if (discarded.length > 1) yield `Discarded commits were reported ${discarded.length} times.`;
  if (cleared.length > 1 || (cleared.length === 0 && leaves === undefined))
    yield `There were ${cleared.length} all-clears.`;
}

/** A step that deletes may be named as the last resort, under its condition, and never for the working primary. */
function* judgeSteps(message: Message, { primary }: Observed): Generator<string> {
  for (const [index, step] of stepsOf(message).entries()) {
    const isLastResort = index > 0 && CONDITIONAL.test(step.text);
    const hitsPrimary = step.command?.split(' ').includes(primary ?? '') === true;
    if (isDestructive(step) && (!isLastResort || hitsPrimary))
      yield `A remedy is destructive: ${step.command ?? step.text}`;
  }
}
