/**
 * In a synchronous mode there is a primary whenever the survivors can prove that they hold every acknowledged commit:
 * `quorum` + 1 members of `/sync` are up and connected, and some member may lead. No dead member has to return.
 */
import type { FaultKind } from '../fault-kinds.ts';
import { LONGEST_REPLAY_LAG_MS } from '../faults/replay.ts';
import type { SimNode } from '../node.ts';
import type { Schedule } from '../schedule.ts';
import type { SyncTruth } from '../store-truth.ts';
import { neverLeads } from '../tags.ts';
import { BY_HAND, memberState, storeIsWell } from './steady.ts';
import type { Watched } from './watched.ts';

const LOOK_MS = 500;
/** Beyond the lease and a lost request: an election, a fast-forward and a promotion. */
const ELECTION_MS = 15_000 + 2 * LONGEST_REPLAY_LAG_MS;
/** For a winner that cannot be promoted to give the key back. */
const GIVE_BACK_MS = 25_000;
/** With `takeover_after: 1s`, for the leader to notice a dead voter and take both steps that remove it. */
const DEAD_VOTER_MS = 4500;
/** Clients write several times a second. */
const COMMIT_MS = 2000;

/** After these, members rightly doubt `/sync` or their own data. */
const DOUBTFUL: ReadonlySet<FaultKind> = new Set<FaultKind>([
  ...BY_HAND,
  'promoted by hand',
  'started as a primary',
  'synchronous mode',
]);

export class Survivors {
  readonly #watched: Watched;
  readonly #schedule: Schedule;
  #members = '';
  /** Since when no member has come or gone, virtual ms. */
  #steadySince = 0;
  #outageSince = 0;
  #deadVoterSince = 0;
  /** The longest that was in force. */
  #ttlMs = 0;

  constructor(watched: Watched, schedule: Schedule) {
    this.#watched = watched;
    this.#schedule = schedule;
  }

  begin(): void {
    const { modes, faults } = this.#schedule;
    if (modes.synchronous === 'off' || modes.failsafe) return;
    if (faults.some(({ kind }) => DOUBTFUL.has(kind))) return;
    const look = (): void => {
      this.#look();
      this.#watched.world.scheduler.after(LOOK_MS, look);
    };
    look();
  }

  #look(): void {
    const { world, nodes, truth, violate } = this.#watched;
    const { now } = world.scheduler;
    this.#ttlMs = Math.max(this.#ttlMs, 1000 * Number(truth.config.ttl ?? 30));
    const survivors = nodes.filter(({ up }) => up);
    const steady =
      storeIsWell(this.#watched) &&
      survivors.every((node) => memberState(node, this.#watched) === 'well');
    const members = `${world.store.raftTerm} ${survivors.map(({ name }) => name).join()}`;
    if (!steady || members !== this.#members) this.#steadySince = now;
    this.#members = members;
    const { sync } = truth;
    const heir = sync === null || this.#isServed() ? undefined : this.#heir(sync, survivors);
    const dead = sync === null ? undefined : this.#deadVoter(sync);
    if (heir === undefined) this.#outageSince = now;
    if (dead === undefined) this.#deadVoterSince = now;
    const lasted = (since: number): number => now - Math.max(since, this.#steadySince);
    if (lasted(this.#outageSince) > this.#allowedMs())
      violate(
        'survivors without primary',
        `no commit for ${lasted(this.#outageSince)} ms although ${heir?.name} may lead and enough of /sync ${JSON.stringify(sync)} are up`,
      );
    if (lasted(this.#deadVoterSince) > DEAD_VOTER_MS)
      violate('dead voter', `/sync still names ${dead?.name}, although enough others confirm`);
  }

  #allowedMs(): number {
    const { nodes, truth } = this.#watched;
    const lostRequestMs = 1000 * Number(truth.config.retry_timeout ?? 10);
    const giveBackMs = nodes.some(({ server }) => server.failingStep !== null) ? GIVE_BACK_MS : 0;
    return this.#ttlMs + lostRequestMs + ELECTION_MS + giveBackMs;
  }

  /** In strict mode a primary is enough, because its commits may wait for a standby by design. */
  #isServed(): boolean {
    const { world, nodes, truth } = this.#watched;
    const server = nodes.find(({ name }) => name === truth.leader)?.server;
    if (server?.acknowledges !== true) return false;
    if (truth.config.synchronous_mode_strict === true) return true;
    return world.scheduler.now - server.commits.acknowledgedAt <= COMMIT_MS;
  }

  /** A member that could be given every commit and then be promoted. */
  #heir(sync: SyncTruth, survivors: readonly SimNode[]): SimNode | undefined {
    const timeline = Math.max(...this.#watched.nodes.map(({ disk }) => disk.wal.timeline));
    const current = survivors.filter(
      ({ disk }) =>
        disk.kind === 'cluster' && disk.broken === null && disk.wal.timeline === timeline,
    );
    const named = current.filter(
      ({ name }) => name === sync.leader || sync.standbys.includes(name),
    );
    if (named.length <= sync.quorum) return undefined;
    const end = Math.max(...named.map(({ disk }) => disk.wal.end));
    return current.find((node) => mayLead(node) && (node.disk.wal.end >= end || canStream(node)));
  }

  /** Only with takeovers: without them a voter keeps its place for half a ttl. */
  #deadVoter(sync: SyncTruth): SimNode | undefined {
    const { nodes, truth } = this.#watched;
    const leader = nodes.find(({ name }) => name === truth.leader);
    if (!this.#schedule.modes.takeover || leader?.name !== sync.leader) return undefined;
    if (!leader.server.acknowledges) return undefined;
    const voters = nodes.filter(({ name }) => sync.standbys.includes(name));
    const confirming = voters.filter(
      (node) => node.server.replication.source === leader.server && !neverLeads(node),
    );
    if (confirming.length < Number(truth.config.synchronous_node_count ?? 1)) return undefined;
    // A voter in another zone is waited for.
    return voters.find(({ up, tags }) => !up && tags.zone === undefined);
  }
}

function mayLead(node: SimNode): boolean {
  const { watchdog, prePromote, server } = node;
  const hindered =
    watchdog?.bars === true || prePromote.does !== null || server.failingStep !== null;
  return !neverLeads(node) && !hindered;
}

/** A delayed standby starts no walreceiver until its delay has passed. */
function canStream({ tags, server }: SimNode): boolean {
  return tags.nostream !== true && server.replay.conditions.delayMs === 0;
}
