/** When a daemon collects its diagnostics. No I/O; times are monotonic ms. */
import { scaled } from '../base/time-scale.ts';
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import type { Diagnostics } from '../protocol/diagnostics.ts';
import type { TrackedFinding } from '../protocol/health.ts';
import { kindOf } from './checks/index.ts';

const MINUTE_MS = scaled(60_000);
export const COLLECTION_INTERVAL_MS = 15 * MINUTE_MS;
/** How long the leader must have served without a procedure. */
const SETTLED_MS = scaled(14_000);
/** Between two collections, whatever asks for them. */
const LEAST_MS = scaled(14_000);
/** For a change to reach PostgreSQL on all members. */
const CHANGE_MS = scaled(4000, 2000);

export interface Situation {
  readonly at: number;
  /** Epoch ms. */
  readonly now: number;
  readonly status: ClusterStatus;
  /** Changes with whatever decides a login: configurations, pg_hba rules, the members and their leader. */
  readonly configuration: string;
  readonly open: readonly TrackedFinding[];
  /** The costly findings that wait for another collection. */
  readonly suspected: readonly { readonly finding: TrackedFinding; readonly suspectAt: number }[];
}

/** The parts of a collection that load other servers. One that is not wanted is taken from the previous collection. */
export interface Extent {
  readonly logins: boolean;
  readonly etcd: boolean;
}

/** The findings that the measurements of etcd can raise or clear. */
const FROM_ETCD = /^(?:etcd|certificates)\./;

const clamp = (value: number, least: number, most: number): number =>
  Math.min(most, Math.max(least, value));

export class Schedule {
  readonly #leader = new Unchanged();
  readonly #configuration = new Unchanged();
  readonly #servers = new Unchanged();
  #collectedAt = Number.NEGATIVE_INFINITY;
  #loginsAt = Number.NEGATIVE_INFINITY;
  #etcdAt = Number.NEGATIVE_INFINITY;
  #missedEtcd = false;
  /** Collections in a row that were incomplete, and attempts in a row in which a login failed. */
  #incomplete = 0;
  #failedLogins = 0;
  #missedServer = false;

  /** `soon`: a collection is wanted, but has to wait. */
  next(situation: Situation): Extent | 'soon' | null {
    const { at, status, suspected } = situation;
    const settled = isSettled(status);
    const settledAt = this.#leader.since(settled ? `${status.leader?.name}` : '', at);
    const configuredAt = this.#configuration.since(
      [situation.configuration, settingsOf(status), refusalsIn(status), symptomsIn(status)].join(),
      at,
    );
    const serversAt = this.#servers.since(serversOf(status), at);
    if (!settled) return null;
    const logins =
      configuredAt > this.#loginsAt ||
      (this.#missedServer && serversAt > this.#loginsAt) ||
      suspected.some(
        ({ finding, suspectAt }) => /^hba\.|login/.test(finding.id) && suspectAt >= this.#loginsAt,
      ) ||
      // PostgreSQL logs each rejected login.
      at - this.#loginsAt >= backOff(this.#failedLogins, 4 * COLLECTION_INTERVAL_MS);
    const isEtcdOutdated =
      Math.max(settledAt, serversAt, configuredAt) > this.#etcdAt ||
      at - this.#etcdAt >= COLLECTION_INTERVAL_MS;
    const findings = [...situation.open, ...suspected.map(({ finding }) => finding)];
    const etcd =
      isEtcdOutdated ||
      this.#missedEtcd ||
      findings.some(({ id, costly }) => costly && FROM_ETCD.test(id));
    const wanted =
      logins ||
      isEtcdOutdated ||
      suspected.length > 0 ||
      at - this.#collectedAt >= this.#intervalMs(situation);
    if (!wanted) return null;
    const earliest = Math.max(
      settledAt + SETTLED_MS,
      configuredAt + CHANGE_MS,
      this.#collectedAt + LEAST_MS,
    );
    return at < earliest ? 'soon' : { logins, etcd };
  }

  /** Also for the collections that `doctor` asks for. */
  collected(at: number, diagnostics: Diagnostics, extent: Extent): void {
    const { settings, hba, rewind, collations, archive, logins, logicalSlots } = diagnostics;
    const { software } = diagnostics;
    const complete =
      !diagnostics.overloaded &&
      (software === undefined || (software.known && software.value.unknown.length === 0)) &&
      [diagnostics.namedCollations, diagnostics.commitSettings, diagnostics.copies].every(
        (one) => one?.known !== false,
      ) &&
      [settings, hba, rewind, collations, archive].every(({ known }) => known);
    this.#collectedAt = at;
    this.#incomplete = complete ? 0 : this.#incomplete + 1;
    if (extent.etcd) {
      this.#etcdAt = at;
      this.#missedEtcd =
        diagnostics.overloaded === true ||
        diagnostics.etcd.some(({ readMs, status }) => !readMs.known || !status.known);
    }
    if (!extent.logins) return;
    const outcomes = logins.known ? logins.value.map(({ outcome }) => outcome) : ['unknown'];
    const failed =
      outcomes.some((one) => one !== 'accepted') ||
      (logins.known && logins.value.some(({ workError }) => workError !== undefined)) ||
      (logicalSlots?.known === true && logicalSlots.value.refusedLogins.length > 0);
    this.#loginsAt = at;
    this.#failedLogins = failed ? this.#failedLogins + 1 : 0;
    this.#missedServer = outcomes.includes('unreachable') || outcomes.includes('unknown');
  }

  /** A new finding is likely to be repaired soon. */
  #intervalMs({ open, now }: Situation): number {
    return Math.min(
      backOff(this.#incomplete, COLLECTION_INTERVAL_MS),
      ...open
        .filter(
          ({ id, costly, maintenance }) =>
            costly && !maintenance && !kindOf(id).followsConfiguration,
        )
        .map(({ since }) => clamp((now - Date.parse(since)) / 10, 2 * LEAST_MS, 5 * MINUTE_MS)),
    );
  }
}

function backOff(failures: number, mostMs: number): number {
  return failures === 0
    ? COLLECTION_INTERVAL_MS
    : Math.min(mostMs, (MINUTE_MS / 2) * 2 ** (failures - 1));
}

function isSettled({
  state,
  etcd,
  leader,
  source,
  members,
  procedure,
  upgrade,
  restore,
}: ClusterStatus): boolean {
  const serves = (name?: string): boolean =>
    members.some((one) => one.name === name && one.server !== null);
  const rests = [upgrade, restore].every(
    (one) => !one || ['switched', 'preview', 'restoring'].includes(one.phase),
  );
  const moves = state === 'failover_in_progress' || procedure?.running === true;
  return etcd.reachable && serves(leader?.name) && serves(source) && rests && !moves;
}

/** What SQL can change on the primary, without Tenure. */
function settingsOf({ members, leader }: ClusterStatus): string | undefined {
  return members.find(({ name }) => name === leader?.name)?.resources?.limits?.settingsStamp;
}

/** The daemons' own logins that are refused. A shortage comes and goes, and a collection would add to it. */
function refusalsIn({ members }: ClusterStatus): string {
  const states = members.map(({ resources }) => resources?.failedLogin?.sqlState ?? '');
  return states.filter((state) => state !== '' && !state.startsWith('53')).join();
}

/** The faults whose cause only a collection can show, by a login or by a look at the repository. */
function symptomsIn({ faults = [] }: ClusterStatus): string {
  const symptoms = faults.filter(({ id }) =>
    ['failover.not-streaming', 'archive.failing'].includes(id),
  );
  return symptoms.map(({ id, member }) => `${id} ${member}`).join();
}

/** The cheap facts whose change makes diagnostics outdated. */
function serversOf({ members, etcd }: ClusterStatus): string {
  return JSON.stringify([
    { ...etcd, lastReadAt: null },
    members.map(({ name, health, pendingRestart, server }) => [
      name,
      health.healthy,
      pendingRestart,
      server?.version,
    ]),
  ]);
}

class Unchanged {
  #value: string | undefined;
  #since = 0;

  since(value: string, at: number): number {
    if (value !== this.#value) [this.#value, this.#since] = [value, at];
    return this.#since;
  }
}
