/** Connects the code of major upgrades to the daemon, and loads it only once it is needed. */
import { join } from 'node:path';
import { exists } from '../base/files.ts';
import type { Config } from '../config/index.ts';
import { StepRefused } from '../ha/act/start-job.ts';
import type { ExclusiveWork } from '../ha/loop.ts';
import type { PartialObservation } from '../ha/observe/partial-observation.ts';
import type { Runtime } from '../ha/runtime.ts';
import type { Peers } from '../peers/peers.ts';
import type { LocalPostgres } from '../postgres/local.ts';
import type { CheckRequest, UpgradeCheck } from '../protocol/upgrade.ts';
import type { NodeState } from '../state/state.ts';
import type { ClusterStore } from '../store/cluster.ts';
import type { Context, MemberContext } from '../upgrade/context.ts';
import type { UpgradeMember } from '../upgrade/member.ts';
import { OnDemand } from './on-demand.ts';
import type { Policy } from './policy.ts';

const PEER_MS = 2000;

export interface UpgradesOptions {
  readonly config: () => Config;
  readonly postgres: LocalPostgres;
  readonly store: ClusterStore;
  readonly nodeState: NodeState;
  readonly peers: Peers;
  readonly policy: Policy;
  readonly runtime: () => Runtime;
}

/** @param procedure its name, for the log */
export function memberContext(options: UpgradesOptions, procedure: string): MemberContext {
  const { config, postgres, nodeState, policy, runtime } = options;
  const wakeLoop = (): void => runtime().hint(`${procedure} has advanced`);
  let hold: string | null = null;
  return {
    name: config().name,
    parts: postgres.parts,
    postgres,
    nodeState,
    settings: () => policy.settings,
    endJob: () => runtime().endJob(),
    observe: () => runtime().freshen(),
    hasFailsafePromise: () => runtime().failsafe.standing !== null,
    // Only changes are passed on, so that a finished upgrade does not lift the hold of a restore, or the reverse.
    holdClone: (why) => {
      if (why === hold) return;
      hold = why;
      policy.holdClone(why);
      wakeLoop();
    },
    stopPrimary: (whileStopped) =>
      runtime().restartPrimary(async () => {
        if (await whileStopped()) throw new StepRefused('the cluster switches to other data');
      }),
    wakeLoop,
    hasPoolers: () => Boolean(config().tenure.poolers?.length),
  };
}

export class Upgrades {
  readonly #options: UpgradesOptions;
  readonly #closed = new AbortController();
  readonly #member = new OnDemand<UpgradeMember>(async () => {
    const { UpgradeMember } = await import('../upgrade/member.ts');
    const member = new UpgradeMember(this.#context(), this.#closed.signal);
    await member.load();
    return member;
  });

  constructor(options: UpgradesOptions) {
    this.#options = options;
  }

  /** @throws Error the journal of an upgrade is damaged */
  async start(): Promise<void> {
    const journal = join(this.#options.config().tenure.state_dir, 'upgrade.json');
    if (await exists(journal)) await this.#member.get();
  }

  async see({ cluster, postgres }: PartialObservation): Promise<ExclusiveWork | null> {
    if (!this.#member.isInUse && !(cluster.known && cluster.value.upgrade)) return null;
    return (await this.#member.get()).see(cluster, postgres);
  }

  async check(request: CheckRequest): Promise<UpgradeCheck> {
    return await (await this.#member.get()).check(request);
  }

  replace(record: unknown, modRevision: number): Promise<boolean> {
    return this.#options.store.upgrade.replace(record, modRevision);
  }

  /** A conversion that is running is undone. */
  close(): void {
    this.#closed.abort();
  }

  #context(): Context {
    const { config, postgres, store, peers } = this.#options;
    const { parts } = postgres;
    const task = { clock: parts.clock, signal: this.#closed.signal, progress: () => undefined };
    return {
      ...memberContext(this.#options, 'the major upgrade'),
      store,
      askPeer: async (member) => (await peers.ask([member], PEER_MS))[0],
      hasBackups: () => config().tenure.backup !== undefined,
      hasUnarchivedWal: () => (postgres.archive.backlog()?.pending ?? 0) > 0,
      whyNoBackups: async (version) =>
        (await import('../backup/supported-versions.ts')).whyUnsupported(task, config(), version),
    };
  }
}
