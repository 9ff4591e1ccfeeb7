/** Collects the facts of a rolling restart. */
import { pollUntil } from '../../../base/wait.ts';
import type { ClusterView } from '../../../core/model/model.ts';
import { clusterStatusOf } from '../../../peers/member-status.ts';
import { type LiveCluster, observeMembers } from '../../../procedures/members.ts';
import type { Session } from '../../../procedures/session.ts';
import type { MachineServices } from '../../../protocol/machine-services.ts';
import { ReadWatch } from '../reads.ts';
import { HealthWatch } from '../steady-health.ts';
import { type Facts, stateSchema } from './model.ts';
import { affectedBy, unsettledMembers } from './next-step.ts';

/** The time for the load balancer to use one standby again before the next one leaves. */
const RETURN_MS = 3000;
/** A member compares its files in the background, after it has been asked. */
const POLL_MS = 500;
const SETTLE_MS = 10_000;
const DEFAULT_LOOP_WAIT_SECONDS = 10;

export class Observer {
  readonly #session: Session;
  readonly #watches: ReadWatch[] = [];
  readonly #services: MachineServices | null;
  readonly #health: HealthWatch;
  #firstLeader: string | null = null;
  #withdrawn: { readonly name: string; readonly seenAt: number } | null = null;

  constructor(session: Session, services: MachineServices | null) {
    this.#session = session;
    this.#health = new HealthWatch(session.clock);
    this.#services = services;
  }

  async observe(view: ClusterView): Promise<Facts> {
    const { clock } = this.#session;
    // This is read first, so that the members' answers are newer than a report that a daemon has restarted.
    const machines = await this.#services?.list();
    const cluster = await observeMembers(this.#session, view);
    this.#firstLeader ??= cluster.leader?.name ?? null;
    const turn = stateSchema.safeParse(view.procedure?.state).data?.turn;
    const names = turn ? affectedBy(cluster, turn) : [];
    while (this.#watches.length < names.length) this.#watches.push(new ReadWatch(this.#session));
    const steady = cluster.members.filter(
      (one) => turn?.service !== 'daemon' || one.name !== turn.name,
    );
    const [backup, ...reads] = await Promise.all([
      names.length > 0 ? this.#backup(cluster) : null,
      ...this.#watches.map((watch, index) => watch.observe(cluster, names[index] ?? null)),
    ]);
    const name = view.procedure?.withoutReads;
    if (name !== undefined) this.#withdrawn = { name, seenAt: clock.now() };
    const withdrawn = this.#withdrawn;
    return {
      cluster,
      machines,
      unsteady: this.#health.observe({ ...cluster, members: steady }),
      firstLeader: this.#firstLeader,
      reads: reads.filter((one) => one !== null),
      returning: withdrawn && clock.now() - withdrawn.seenAt < RETURN_MS ? withdrawn.name : null,
      backup,
    };
  }

  async #backup({ leader }: LiveCluster): Promise<Facts['backup']> {
    if (!leader?.tenure || leader.error !== null) return null;
    const running = (await clusterStatusOf(this.#session, leader))?.backup?.running;
    // A verification restores into a server of its own.
    if (!running?.kind.endsWith(' backup')) return null;
    return { member: running.member, progress: `${running.phase} ${running.percent}` };
  }

  /** Observes until the members have noticed a setting or a package that changed just before the command. */
  async settle({ view, members }: LiveCluster): Promise<LiveCluster> {
    const { clock, store } = this.#session;
    // Patroni does not report which configuration it has applied.
    if (members.some(({ tenure }) => tenure === null)) {
      const configured = view.config.kind === 'valid' && view.config.values.loop_wait;
      await clock.wait(1000 * ((Number(configured) || DEFAULT_LOOP_WAIT_SECONDS) + 1));
    }
    const cluster = await pollUntil(
      clock,
      { everyMs: POLL_MS, limitMs: SETTLE_MS, waitFirst: true },
      async () => await observeMembers(this.#session, await store.read()),
      (observed) => unsettledMembers(observed, []).length === 0,
    );
    this.#firstLeader = cluster.leader?.name ?? null;
    return cluster;
  }
}
