/** Follows findings over time: when one has lasted long enough to count, and when it is known to be gone. No I/O. */
import { scaled } from '../base/time-scale.ts';
import { isRoutineJob } from '../core/model/job-kind.ts';
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import { beganTogether, type Finding, type TrackedFinding } from '../protocol/health.ts';
import type { PeerChecks } from '../protocol/health-schemas.ts';
import { explains, isSlowEtcd } from './causes.ts';
import { kindOf } from './checks/index.ts';
import type { Evidence } from './evidence.ts';
import { allFindings } from './examine.ts';
import { findingKey } from './identity.ts';
import { mayBeIsolated } from './isolation.ts';
import { explain } from './maintenance.ts';
import { SLOW, slowMembers, stillStreams } from './slow-members.ts';

/** How long a finding must last. Just under two rounds of 5 s. */
const BRIEF_MS = scaled(9000);
/** The same for what load or a start may have caused, and for a member that catches up after its maintenance. */
const PASSING_MS = scaled(60_000);
/** The same for the kinds that always have to wait. It leaves time for their message to arrive within a minute. */
const SLOWNESS_MS = scaled(35_000);
/** A slow member answers now and then. Its finding continues through a break this long, before and after it counts. */
const SLOW_BREAK_MS = { suspected: scaled(30_000), raised: scaled(60_000) };
/** The longest break in a finding of a kind that `hasGaps`. */
const GAP_MS = scaled(30_000);
/** For this long, a failover confirms what the checks find on the former primary. */
const AFTER_FAILOVER_MS = scaled(60_000);
/** How long a costly finding waits for a member that does not collect again. */
const SECOND_COLLECTION_MS = scaled(120_000);
/** After a start, parts of the status are missing without being reported as unknown. */
const STARTUP_MS = 10_000;

const SLOW_KEY = findingKey({ id: SLOW, member: null });

export interface OpenFinding {
  readonly finding: TrackedFinding;
  /** It has counted as a fault. Otherwise maintenance explains it. */
  readonly raised: boolean;
  /** The facts that were missing when it was last found, and that it therefore does not need. */
  readonly gaps: readonly string[];
}

interface Entry extends OpenFinding {
  readonly shown: boolean;
  readonly firstAt: number;
  /** When it was last found. Absent: not since the daemon started. */
  readonly foundAt?: number;
  /** When it was first found, or last explained by maintenance. */
  readonly suspectAt: number;
  /** Summed up, so that a clone which fails again and again counts in the end. */
  readonly unexplainedMs: number;
  /** When a restart, a switchover or load could last have caused it. */
  readonly passingAt?: number | undefined;
}

/** Times are monotonic ms. */
export interface Observation {
  readonly at: number;
  readonly evidence: Evidence;
  readonly status: ClusterStatus;
  /** When the oldest and the newest diagnostics among the facts were collected. */
  readonly diagnosedAt: { readonly oldest: number; readonly newest: number };
  /** The open findings of each other daemon that answers. */
  readonly peers: readonly PeerChecks['open'][];
}

export class Tracker {
  readonly #entries = new Map<string, Entry>();
  #startedAt: number | null = null;
  #lastAt = 0;
  #slowAt = Number.NEGATIVE_INFINITY;

  constructor(saved: readonly OpenFinding[] = []) {
    const times = { firstAt: 0, suspectAt: 0, unexplainedMs: 0 };
    for (const one of saved)
      this.#entries.set(findingKey(one.finding), { ...one, ...times, shown: true });
  }

  get open(): OpenFinding[] {
    return [...this.#entries.values()].flatMap(({ shown, finding, raised, gaps }) =>
      shown ? { finding, raised, gaps } : [],
    );
  }

  /** The findings that will count unless they pass. */
  get suspected(): readonly Pick<Entry, 'finding' | 'suspectAt' | 'unexplainedMs'>[] {
    return [...this.#entries.values()].filter(
      ({ raised, finding, suspectAt }) =>
        !raised &&
        !finding.unverified &&
        (finding.maintenance === undefined || suspectAt < this.#lastAt),
    );
  }

  update(seen: Observation): void {
    const { at, evidence } = seen;
    if (this.#startedAt === null) this.#reconcile(seen);
    this.#startedAt ??= at;
    if (evidence.findings.has(SLOW_KEY)) this.#slowAt = at;
    const slowness = this.#continuedSlowness(at);
    const isExplained = (finding: Finding): boolean =>
      slowness !== undefined && explains(evidence.facts, slowness, finding);
    const found = new Map([...evidence.findings].filter(([, one]) => !isExplained(one)));
    for (const [key, entry] of this.#entries) {
      const { finding, raised, gaps } = entry;
      if (found.has(key)) continue;
      if (finding === slowness) {
        this.#entries.set(key, { ...entry, ...timesAfter(entry, at, at - this.#lastAt) });
        continue;
      }
      const hidden =
        at - this.#startedAt < STARTUP_MS ||
        isExplained(finding) ||
        (kindOf(finding.id).hasGaps && at - (entry.foundAt ?? this.#startedAt) < GAP_MS) ||
        evidence.mayHide(finding, gaps);
      if (raised && hidden)
        this.#entries.set(key, { ...entry, finding: unverified(finding, seen) });
      else this.#entries.delete(key);
    }
    for (const [key, finding] of found) this.#entries.set(key, this.#follow(key, finding, seen));
    this.#dropEarlySymptoms(found, evidence);
    this.#lastAt = at;
  }

  /**
   * A symptom may count before its cause does. If both began together, it was never a fault of its own, and the incident
   * continues with the cause. An older finding stays, because its end would be announced as an all-clear.
   */
  #dropEarlySymptoms(found: ReadonlyMap<string, Finding>, { facts }: Evidence): void {
    const causes = [...this.#entries].flatMap(([key, { raised, finding }]) =>
      raised && found.has(key) ? finding : [],
    );
    for (const [key, { finding }] of this.#entries) {
      const isCause = (cause: TrackedFinding): boolean =>
        beganTogether(cause.since, finding.since) && explains(facts, cause, finding);
      if (!found.has(key) && causes.some(isCause)) this.#entries.delete(key);
    }
  }

  #continuedSlowness(at: number): TrackedFinding | undefined {
    const entry = this.#entries.get(SLOW_KEY);
    const breakMs = SLOW_BREAK_MS[entry?.raised ? 'raised' : 'suspected'];
    return at - this.#slowAt < breakMs ? entry?.finding : undefined;
  }

  #mayComeFromSlowness({ id }: Finding, { at, evidence }: Observation): boolean {
    const slow =
      at - this.#slowAt < SLOW_BREAK_MS.suspected ||
      (id.startsWith('etcd.') && allFindings(evidence.report).some(isSlowEtcd));
    return slow && kindOf(id).passesWhileSlow === true;
  }

  /** What was saved may have cleared, or cleared and returned, while this daemon was down. */
  #reconcile({ at, peers }: Observation): void {
    this.#lastAt = at;
    if (peers.length === 0) return;
    for (const [key, entry] of this.#entries) {
      const since = peers.flat().find((one) => one.key === key)?.since;
      if (since === undefined) this.#entries.delete(key);
      else this.#entries.set(key, { ...entry, finding: { ...entry.finding, since } });
    }
  }

  #follow(key: string, found: Finding, seen: Observation): Entry {
    const { at, evidence, status, peers } = seen;
    const { now } = evidence.facts;
    const before = this.#entries.get(key);
    const elsewhere = peers.flat().filter((one) => one.key === key);
    const since = Math.min(
      before ? Date.parse(before.finding.since) : now,
      ...elsewhere.map((one) => Date.parse(one.since)),
    );
    const wasRaised = before?.raised === true || elsewhere.some((one) => one.raised);
    const explanation = explain(found, status, { now, since, raised: wasRaised });
    const explained = explanation !== undefined;
    const costly = evidence.isCostly(key);
    const finding: TrackedFinding = {
      ...found,
      // Slowness explains another error in each round, which must not change its severity each time.
      ...(key === SLOW_KEY && before?.finding.severity === 'error' && { severity: 'error' }),
      since: new Date(since).toISOString(),
      ...(costly && { costly }),
    };
    const times = timesAfter(before, at, explained ? null : at - this.#lastAt);
    // A member needs a moment to catch up after its maintenance.
    const maintenance = explanation ?? before?.finding.maintenance;
    const passes =
      mayPass({ ...finding, maintenance }, status) || this.#mayComeFromSlowness(found, seen);
    const passingAt = passes ? at : before?.passingAt;
    const raised =
      !explained &&
      (wasRaised || hasLasted({ ...finding, maintenance }, { ...times, passingAt }, seen));
    const lasts = elsewhere.length > 0 || at - times.firstAt >= BRIEF_MS;
    return {
      ...times,
      foundAt: at,
      passingAt,
      finding: raised || maintenance === undefined ? finding : { ...finding, maintenance },
      raised,
      shown: raised || before?.shown === true || (explained && lasts),
      gaps: evidence.gaps(found, costly),
    };
  }
}

/** As it was last found. A drain still explains it. */
function unverified(
  { maintenance: _earlier, ...finding }: TrackedFinding,
  { status, evidence }: Observation,
): TrackedFinding {
  const maintenance = explain(finding, status, { now: evidence.facts.now, raised: true });
  return { ...finding, unverified: true, ...(maintenance && { maintenance }) };
}

type Times = Pick<Entry, 'firstAt' | 'suspectAt' | 'unexplainedMs' | 'passingAt'>;

/** @param passedMs null while maintenance explains the finding */
function timesAfter(before: Entry | undefined, at: number, passedMs: number | null): Times {
  if (before === undefined) return { firstAt: at, suspectAt: at, unexplainedMs: 0 };
  const { firstAt, suspectAt, unexplainedMs, raised } = before;
  return passedMs === null
    ? { firstAt, suspectAt: at, unexplainedMs: raised ? 0 : unexplainedMs }
    : { firstAt, suspectAt, unexplainedMs: unexplainedMs + passedMs };
}

function hasLasted(
  finding: TrackedFinding,
  { suspectAt, unexplainedMs, passingAt }: Times,
  seen: Observation,
): boolean {
  const { at, diagnosedAt, status } = seen;
  if (kindOf(finding.id).isConfirmed) return true;
  if (mayBeIsolated(status)) return false;
  const passing =
    passingAt !== undefined && at - passingAt < BRIEF_MS && !hasCausedFailover(finding, seen);
  const isSlowness = kindOf(finding.id).passes === 'always' && finding.maintenance === undefined;
  const passingMs = isSlowness ? SLOWNESS_MS : PASSING_MS;
  if (unexplainedMs < (passing ? passingMs : BRIEF_MS)) return false;
  // If only its REST port is blocked, the next renewal of its lease shows that, a third of the ttl later.
  if (finding.id === 'failover.member-down' && stillStreams(status, finding.member))
    return unexplainedMs >= status.ttlMs / 2;
  if (!finding.costly) return true;
  // One slow answer, or members that were asked before and after a change, must not count.
  return diagnosedAt[unexplainedMs < SECOND_COLLECTION_MS ? 'oldest' : 'newest'] > suspectAt;
}

/**
 * Slowness that has just cost a member the primary role is no passing load. It must count soon, because the message about
 * the failover does not wait long for it, and the same cause would otherwise get a further message.
 */
function hasCausedFailover({ id, member }: Finding, { status, evidence }: Observation): boolean {
  const { facts } = evidence;
  const slow =
    id === SLOW ? slowMembers(facts) : id === 'failover.degraded-standby' ? [member] : [];
  return status.failovers.some(
    ({ kind, from, at }) =>
      kind === 'failover' &&
      slow.includes(from) &&
      Math.abs(facts.now - Date.parse(at ?? '')) < AFTER_FAILOVER_MS,
  );
}

function mayPass(
  { id, member, maintenance, costly }: TrackedFinding,
  { members, leader, procedure, state: clusterState }: ClusterStatus,
): boolean {
  if (maintenance !== undefined || kindOf(id).passes === 'always') return true;
  if (id === 'etcd.unreachable') return costly === true;
  // The voters are surveyed rarely, so a rolling restart may have gone on to the next machine.
  if (id === 'etcd.voter-down') return procedure?.running === true;
  const isBusy = ({ job, state }: (typeof members)[number]): boolean =>
    isRoutineJob(job?.kind) ||
    state === 'starting' ||
    state === 'restarting' ||
    // A former primary stays stopped until its successor is promoted.
    (clusterState === 'failover_in_progress' && state !== 'unknown');
  if (kindOf(id).passes === 'at-a-start')
    return members.some((one) => isBusy(one) || one.job?.kind === 'rewind');
  if (kindOf(id).passes === 'under-load')
    return members.every((one) => one.server !== null || isBusy(one));
  if (id === 'failover.no-primary')
    return members.some(
      ({ name, job }) => name === leader?.name && ['restart', 'handover'].includes(job?.kind ?? ''),
    );
  // A rotation restarts services without recording where.
  if (procedure?.running && procedure.kind === 'rotate') return id !== 'failover.no-leader';
  return id.startsWith('failover.') && members.some((one) => one.name === member && isBusy(one));
}
