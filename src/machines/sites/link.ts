/** Judges the link between the sites from a report of each. Pure. */
import { forkOf, type Stretch, stretchesAfter, stretchesOf } from '../../postgres/wal/fork.ts';
import type { OtherSite } from '../../protocol/other-site.ts';
import type { RefusedSite, Server, Side } from './report.ts';

/** A standby site that streams, and lacks older commits than this, counts as stalled. */
const BEHIND_SECONDS = 60;

export type Relation =
  | { readonly kind: 'follows' }
  | { readonly kind: 'needs-clone'; readonly why: string }
  | { readonly kind: 'diverged'; readonly why: string; readonly own: readonly Stretch[] };

/** The part of a timeline that is in the server's history. */
export const stretchOn = (server: Server, timeline: number): Stretch | undefined =>
  stretchesOf(server, server.lsn).find((one) => one.timeline === timeline);

/**
 * The position is checked too, because a WAL receiver briefly reports `streaming` even when the primary has removed the
 * WAL that it asks for.
 */
export function streams(standby: Server, primary: Server): boolean {
  return standby.streamsOn === primary.timeline && standby.lsn >= primary.oldestLsn;
}

/**
 * Says whether the standby site's data can follow the primary as they are. `why` is a clause whose subject is that
 * site's name.
 */
export function relationOf(standby: Server, primary: Server): Relation {
  if (standby.system !== primary.system)
    return {
      kind: 'needs-clone',
      why: `has the data from before a major upgrade or its rollback (PostgreSQL ${standby.version})`,
    };
  if (streams(standby, primary)) return { kind: 'follows' };
  const own = stretchesAfter(standby, standby.lsn, forkOf(standby, standby.lsn, primary));
  if (own.length > 0) return { kind: 'diverged', why: 'has WAL that the primary site lacks', own };
  return standby.lsn < primary.oldestLsn
    ? {
        kind: 'needs-clone',
        why: 'is too far behind: the primary has removed the WAL that it needs',
      }
    : { kind: 'follows' };
}

/** Why the other site's report is missing, as a clause that follows its name. */
export const whyUnheard = (answer: RefusedSite | string): string =>
  typeof answer === 'string' ? `does not answer (${answer})` : answer.refusal;

type Verdict = Pick<OtherSite, 'state' | 'why'>;

function verdictOf(own: Side, other: Side): Verdict {
  const both = `${own.scope} and ${other.scope} are both`;
  const drill = [own, other].find(({ role }) => role === 'drill');
  if (drill && (own.leads || other.leads))
    return { state: 'needs-rejoin', why: `${drill.scope} is open for a drill` };
  if (drill)
    return {
      state: 'no-primary',
      why: `${drill.scope} is open for a drill, and no site is the primary site`,
    };
  if (own.leads && other.leads) return { state: 'two-primaries', why: `${both} primary sites` };
  if (!own.leads && !other.leads) return { state: 'no-primary', why: `${both} standby sites` };
  const [primary, standby] = own.leads ? [own, other] : [other, own];
  const is = (state: Verdict['state'], why: string): Verdict => ({
    state,
    why: `${standby.scope} ${why}`,
  });
  if (standby.server?.inRecovery === false)
    return is(
      'two-primaries',
      `still runs a primary, although ${primary.scope} has taken its place`,
    );
  if (!standby.following)
    return is('needs-rejoin', 'has stopped accepting writes, and does not follow the primary site');
  if (standby.server === null) return is('stalled', 'has no running standby leader');
  if (primary.server?.inRecovery !== false)
    return { state: 'stalled', why: `${primary.scope} has no running primary` };
  const relation = relationOf(standby.server, primary.server);
  if (relation.kind !== 'follows') return is('needs-rejoin', relation.why);
  return streams(standby.server, primary.server)
    ? { state: 'streaming', why: null }
    : is('stalled', `does not stream from ${primary.scope}`);
}

/**
 * Remembers the time until which the standby site is known to have every commit. There are two proofs of such a time:
 * the last commit that the standby site has replayed, and a reading of the primary's position that it has reached
 * since.
 */
export class LinkJudge {
  #leads: boolean | undefined;
  #completeUntil: number | null = null;
  #received: number | null = null;
  #written: number | null = null;
  /** The oldest reading of the primary's position that the standby site has not reached yet. */
  #awaited: Server | null = null;

  /** @param other the other site's report, or the reason why there is none */
  judge(own: Side, name: string, other: Side | RefusedSite | string, now: number): OtherSite {
    const report = typeof other === 'string' || 'refusal' in other ? null : other;
    let verdict: Verdict =
      typeof other === 'string' || 'refusal' in other
        ? { state: 'unreachable', why: `${name} ${whyUnheard(other)}` }
        : verdictOf(own, other);
    const [primary, standby] = own.leads ? [own, report] : [report, own];
    // A standby site without a running leader may no longer have what it had received, as during its clone.
    const isLinked =
      ['streaming', 'stalled', 'unreachable'].includes(verdict.state) &&
      (standby === null || (standby.following && standby.server !== null));
    if (!isLinked || own.leads !== this.#leads) this.#forget();
    this.#leads = own.leads;
    if (isLinked) this.#note(primary?.server ?? null, standby?.server ?? null);
    const until = this.#completeUntil;
    const lossSeconds =
      until === null
        ? null
        : Math.max(0, Math.ceil(((primary?.server?.now ?? now) - until) / 1000));
    if (verdict.state === 'streaming' && (lossSeconds ?? 0) > BEHIND_SECONDS)
      verdict = { state: 'stalled', why: `${standby?.scope} streams, but is far behind` };
    const [written, received] = [this.#written, this.#received];
    return {
      name,
      isPrimaryHere: own.leads,
      role: own.role,
      otherRole: report?.role,
      ...verdict,
      lossSeconds,
      completeUntil: until === null ? null : new Date(until).toISOString(),
      lagBytes: written === null || received === null ? null : Math.max(0, written - received),
      current: report?.followed === own.stamp && own.followed === report.stamp,
      checkedAt: new Date(now).toISOString(),
    };
  }

  #forget(): void {
    [this.#completeUntil, this.#received, this.#written, this.#awaited] = [null, null, null, null];
  }

  #note(primary: Server | null, standby: Server | null): void {
    const reading = primary?.inRecovery === false ? primary : null;
    this.#received = standby?.lsn ?? this.#received;
    this.#written = reading?.lsn ?? this.#written;
    const isReceived = ({ lsn }: Server): boolean => lsn <= (this.#received ?? -1);
    const times = [
      this.#completeUntil,
      standby?.lastCommitAt,
      ...[this.#awaited, reading].map((one) => (one && isReceived(one) ? one.now : null)),
    ].filter((time) => typeof time === 'number');
    if (times.length > 0) this.#completeUntil = Math.max(...times);
    if (this.#awaited === null || isReceived(this.#awaited)) this.#awaited = reading;
  }
}
