/** The part of tenure-machine that compares the running etcd members, and stops one whose data differ. */

import { clock } from '../../base/clock.ts';
import { scaled } from '../../base/time-scale.ts';
import type { Cluster } from '../cluster.ts';
import type { Overview } from '../health/overview.ts';
import type { Layout } from '../layout.ts';
import { introduce } from '../protocol.ts';
import { editYaml, readMachine } from '../settings.ts';
import { etcdProcesses, killEtcd } from '../system/processes.ts';
import { differenceFrom, differing, majorityAgainst, type Sample } from './comparison.ts';
import { faultText, type Log, markFault, pruneAside, readEtcdFile } from './data-directory.ts';
import { mayPruneAside } from './discard-rules.ts';
import { sampleMembers } from './samples.ts';

const COMPARE_MS = scaled(5000, 2000);
/** The pause between comparisons while the members agree, and nothing suggests that one has changed. */
const QUIET_MS = scaled(30_000);
/** How long a running member may fail to serve while the others have a quorum. */
const STUCK_MS = 20_000;

export class EtcdMonitor {
  /** Machines that another one has named. A machine with an etcd of its own may have forgotten all others. */
  introduced: readonly string[] = [];
  /** The length of etcd's member list at the last read. */
  memberCount = 1;
  compared: Overview['compared'] = [];
  readonly #log: Log;
  #due = true;
  /** The members of the last comparison. */
  #samples: readonly Sample[] = [];
  #comparedAt = Number.NEGATIVE_INFINITY;
  /** The ids of the members that differed in the previous comparison. */
  #suspects: readonly string[] = [];
  /** When the member is restarted unless it serves. Infinite after that restart, so that a firewall causes no loop. */
  #restartAt: number | null = null;

  constructor(log: Log) {
    this.#log = log;
  }

  /** Asks for a full comparison, because a member may have changed. */
  requestComparison(): void {
    this.#due = true;
  }

  async compareIfDue(cluster: Cluster): Promise<void> {
    // A member is not compared yet if it gave no answer, or has joined since the last comparison.
    if (this.#samples.length < this.memberCount) this.#due = true;
    const pauseMs = this.#due ? COMPARE_MS : QUIET_MS;
    if (this.#suspects.length === 0 && clock.now() - this.#comparedAt < pauseMs) return;
    this.#comparedAt = clock.now();
    if (!this.#due && (await this.#stillAgree(cluster))) return;
    this.#due = false;
    try {
      await this.#compare(cluster);
    } catch (error) {
      this.#due = true;
      throw error;
    }
  }

  /**
   * Whether this machine's member and the next one have the same latest hash. So two machines check each member, with
   * one request where a full comparison takes five.
   */
  async #stillAgree(cluster: Cluster): Promise<boolean> {
    if (this.#samples.some(({ learner }) => learner)) return false;
    const all = this.#samples.map(({ address }) => address).sort();
    const own = all.indexOf(cluster.machine.address);
    const digests = all
      .filter((_one, at) => own < 0 || at === own || at === (own + 1) % all.length)
      .map((address) => cluster.etcd.latestDigest(cluster.etcdUrl(address)));
    return new Set(await Promise.all(digests).catch(() => [])).size === 1;
  }

  /** Stops a member that differs in two comparisons in a row. A single one can overlap a change of membership. */
  async #compare(cluster: Cluster): Promise<void> {
    const { layout, address, peers } = await readMachine(cluster.machine.layout);
    const samples = await sampleMembers(cluster, [address, ...peers, ...this.introduced]);
    const different = differing(samples);
    const serving = samples.filter((one) => one.learner || one.laterRevision !== null);
    if (different.length > 0 || serving.length < samples.length) this.#due = true;
    this.#samples = samples;
    this.compared = samples.map((one) => ({
      address: one.address,
      version: one.version,
      differs: different.includes(one.address),
    }));
    const own = samples.find((one) => one.address === address);
    const wrong = samples.filter((one) => majorityAgainst(one, samples).length > 0);
    const confirmed = wrong.filter(({ id }) => this.#suspects.includes(id));
    this.#suspects = confirmed.length > 0 ? [] : wrong.map(({ id }) => id);
    for (const suspect of confirmed) {
      const majority = majorityAgainst(suspect, samples);
      if (suspect === own) await this.#stopOwn(cluster, peers, majority);
      else if (own && majority.includes(own))
        await this.#stopOther(cluster, own, suspect, majority);
    }
    if (own && (own.learner || own.laterRevision !== null)) this.#restartAt = null;
    else await this.#restartIfStuck(layout, samples);
    if (own === undefined || wrong.length > 0) return;
    if (own.laterRevision !== null) {
      const down = own.voters.filter((voter) => !samples.some((one) => one.address === voter));
      await Promise.all(down.map((voter) => introduce(cluster.machine, voter, own.voters)));
    }
    if (mayPruneAside(address, samples)) await pruneAside(layout, this.#log);
  }

  /** Restarts a member that does not serve, as with another Raft log. Only the check before a start can read its data. */
  async #restartIfStuck(layout: Layout, samples: readonly Sample[]): Promise<void> {
    if (this.#restartAt === Number.POSITIVE_INFINITY) return;
    const quorum = samples.some((one) => one.laterRevision !== null);
    const stuck = quorum && etcdProcesses(layout.etcd).length > 0;
    this.#restartAt = stuck ? (this.#restartAt ?? clock.now() + STUCK_MS) : null;
    if (this.#restartAt === null || clock.now() < this.#restartAt) return;
    this.#restartAt = Number.POSITIVE_INFINITY;
    this.#log('restarting etcd to check its data: it does not serve, and the others have a quorum');
    await killEtcd(layout.etcd);
  }

  async #stopOwn(
    cluster: Cluster,
    peers: readonly string[],
    majority: readonly Sample[],
  ): Promise<void> {
    const { layout } = cluster.machine;
    const file = await readEtcdFile(layout);
    const fault = { kind: 'wrong', reason: differenceFrom(majority) } as const;
    try {
      await markFault(file, fault);
    } finally {
      await killEtcd(layout.etcd);
    }
    this.#log(`stopped etcd: ${faultText(file, fault)}`);
    const all = [...new Set([...peers, ...majority.map(({ address }) => address)])];
    await editYaml(layout.machine, { peers: all });
  }

  /** Has another machine stop its differing member, or removes that member if the machine does not answer. */
  async #stopOther(
    cluster: Cluster,
    own: Sample,
    suspect: Sample,
    majority: readonly Sample[],
  ): Promise<void> {
    const addresses = majority.map(({ address }) => address);
    if (await introduce(cluster.machine, suspect.address, addresses)) return;
    if (!own.voters.includes(suspect.address)) return;
    await cluster.etcd.remove(cluster.etcdUrl(own.address), suspect.id);
    this.#log(
      `removed the etcd member on ${suspect.address}: its data ${differenceFrom(majority)}`,
    );
  }
}
