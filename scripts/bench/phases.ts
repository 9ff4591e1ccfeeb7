/**
 * Where the time of an outage goes, from the daemons' logs, which include PostgreSQL's lines: for each kind of event,
 * the first time that it is logged after the fault.
 */
import { MILESTONES, type Milestone, type Who } from './milestones.ts';
import { summary } from './statistics.ts';

interface LogLine {
  readonly at: number;
  readonly text: string;
}

/** Lines of both layouts: the daemons' `2026-07-01 12:00:00,123 INFO: …` and PostgreSQL's `….123 UTC [7] LOG: …`. */
export function parseLog(text: string): LogLine[] {
  const line = /^(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d)[.,](\d{3}) (UTC |GMT |Etc\/UTC )?(.*)$/gm;
  return [...text.matchAll(line)].map(([, day, time, ms, utc, rest]) => ({
    at: Date.parse(`${day}T${time}.${ms}${utc === undefined ? '' : 'Z'}`),
    text: rest ?? '',
  }));
}

/** Instants are in milliseconds of the wall clock. */
export interface RoundLog {
  readonly faultAt: number;
  /** The acknowledgement before the gap; null in a round without a writer. */
  readonly gapFrom: number | null;
  readonly gapTo: number;
  /** The end of a dead leader's lease. */
  readonly leaseEnd?: number;
  readonly lines: readonly { readonly who: Who; readonly lines: readonly LogLine[] }[];
}

interface Phase {
  readonly who: string;
  readonly what: string;
  /** Milliseconds after the fault, as the median of the rounds that have the event. */
  readonly at: number;
  /** Milliseconds since the phase before. */
  readonly took: number;
}

type Event = readonly [who: string, what: string, time: (round: RoundLog) => number | undefined];

const EVENTS: readonly Event[] = [
  ['writer', 'last acknowledgement before the gap', ({ gapFrom }) => gapFrom ?? undefined],
  ['etcd', 'the lease is due to expire (last renewal + ttl)', ({ leaseEnd }) => leaseEnd],
  ...Object.entries(MILESTONES).flatMap(([who, milestones]) =>
    Object.entries(milestones).map(
      ([what, milestone]): Event => [who, what, (round) => firstMatch(round, who, milestone)],
    ),
  ),
  ['writer', 'first acknowledgement after the gap', (one) => (one.gapFrom ? one.gapTo : undefined)],
];

/** @param rounds rounds of the same daemon and fault */
export function phases(rounds: readonly RoundLog[]): Phase[] {
  const found = EVENTS.flatMap(([who, what, time]) => {
    const times = rounds.map((round) => Number(time(round)) - round.faultAt);
    const at = summary(times.filter(Number.isFinite))?.median;
    return at === undefined ? [] : [{ who, what, at }];
  }).sort((a, b) => a.at - b.at);
  return found.map((one, index) => ({ ...one, took: one.at - (found[index - 1] ?? one).at }));
}

/** A line may be logged a little later than its event. */
const LATE_MS = 250;

function firstMatch(round: RoundLog, who: string, milestone: Milestone): number | undefined {
  const [after, pattern] = milestone instanceof RegExp ? [/^/, milestone] : milestone;
  const lines = round.lines
    .flatMap((log) => (log.who === who ? log.lines : []))
    .filter(({ at }) => at >= round.faultAt - 1 && at <= round.gapTo + LATE_MS);
  const begin = lines.findIndex(({ text }) => after.test(text));
  return begin < 0 ? undefined : lines.slice(begin).find(({ text }) => pattern.test(text))?.at;
}
