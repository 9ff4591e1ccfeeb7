/** Connects major upgrades and restores in place to the daemon, and loads the code of each only once it is needed. */
import { join } from 'node:path';
import { exists } from '../base/files.ts';
import type { Config } from '../config/index.ts';
import type { ClusterView, Known, PostgresFacts, Upstream } from '../core/model/model.ts';
import { StepRefused } from '../ha/act/start-job.ts';
import type { ExclusiveWork } from '../ha/loop.ts';
import type { PartialObservation } from '../ha/observe/partial-observation.ts';
import type { Runtime } from '../ha/runtime.ts';
import type { Peers } from '../peers/peers.ts';
import { Source } from '../postgres/exec/tool-progress.ts';
import type { LocalPostgres } from '../postgres/local.ts';
import type { MemberContext } from '../replacement/context.ts';
import type { Context as RestoreContext } from '../restore/context.ts';
import type { NodeState } from '../state/state.ts';
import type { ClusterStore } from '../store/cluster.ts';
import type { Context as UpgradeContext } from '../upgrade/context.ts';
import type { Policy } from './policy.ts';
import type { SiteCopier } from './site-copy.ts';

const PEER_STATUS_MS = 2000;
const PEER_LIVENESS_MS = 5000;

export interface Options {
  readonly config: () => Config;
  readonly postgres: LocalPostgres;
  readonly store: ClusterStore;
  readonly nodeState: NodeState;
  readonly peers: Peers;
  readonly policy: Policy;
  readonly runtime: () => Runtime;
  readonly awaitPoolers: () => Promise<void>;
  readonly indexesWithdrawn: () => Promise<number>;
  readonly noteRestore: (label: string, by: string) => void;
}

/** @param procedure its name, for the log */
function memberContext(options: Options, closed: AbortSignal, procedure: string): MemberContext {
  const { config, postgres, nodeState, policy, runtime } = options;
  const wakeLoop = (): void => runtime().hint(`${procedure} has advanced`);
  let hold: string | null = null;
  return {
    name: config().name,
    parts: postgres.parts,
    closed,
    postgres,
    nodeState,
    settings: () => policy.settings,
    endJob: () => runtime().endJob(),
    observe: () => runtime().freshen(),
    hasFailsafePromise: () => runtime().failsafe.standing !== null,
    // Only changes are passed on, so that a finished upgrade does not lift the hold of a restore, or the reverse.
    holdClone: (why, needsWal) => {
      if (why === hold) return;
      hold = why;
      policy.holdClone(why, needsWal);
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

interface Member<Request, Check> {
  see(cluster: Known<ClusterView>, postgres: PostgresFacts): ExclusiveWork | null;
  check(request: Request): Promise<Check>;
}

/** @param key names both the record in etcd and the journal */
function onDemand<Request, Check>(
  { config, store }: Options,
  key: 'upgrade' | 'restore',
  load: (journalPath: string) => Promise<Member<Request, Check>>,
) {
  const journalPath = (): string => join(config().tenure.state_dir, `${key}.json`);
  let attempt: Promise<Member<Request, Check>> | null = null;
  // Callers share one attempt, and the call after a failure tries again.
  const member = (): Promise<Member<Request, Check>> => {
    attempt ??= load(journalPath()).catch((error: unknown) => {
      attempt = null;
      throw error;
    });
    return attempt;
  };
  return {
    async start(): Promise<void> {
      if (await exists(journalPath())) await member();
    },
    async see({ cluster, postgres }: PartialObservation): Promise<ExclusiveWork | null> {
      if (attempt === null && !(cluster.known && cluster.value[key])) return null;
      return (await member()).see(cluster, postgres);
    },
    check: async (request: Request) => await (await member()).check(request),
    replace: (record: unknown, modRevision: number) => store[key].replace(record, modRevision),
  };
}

function upgradeContext(options: Options, closed: AbortSignal): UpgradeContext {
  const { config, postgres, store, peers } = options;
  const task = { clock: postgres.parts.clock, signal: closed, progress: () => undefined };
  return {
    ...memberContext(options, closed, 'the major upgrade'),
    store,
    askPeer: async (member) => (await peers.ask([member], PEER_STATUS_MS))[0],
    indexesWithdrawn: options.indexesWithdrawn,
    hasBackups: () => config().tenure.backup !== undefined,
    hasUnarchivedWal: () => (postgres.archive.backlog()?.pending ?? 0) > 0,
    whyNoBackups: async (version) =>
      (await import('../backup/supported-versions.ts')).whyUnsupported(task, config(), version),
  };
}

function restoreContext(options: Options, closed: AbortSignal): RestoreContext {
  const { config, postgres, store, peers, runtime, awaitPoolers } = options;
  return {
    ...memberContext(options, closed, 'the restore in place'),
    store,
    config,
    awaitPoolers,
    onRestored: (label) => options.noteRestore(label, 'restore in place'),
    holdsLeaderKey: () => runtime().holdsLeaderKey,
    expectRestore: (expected) => runtime().expectRestore(expected),
    answers: (apiUrl) => peers.liveness(apiUrl, PEER_LIVENESS_MS),
    saveUnarchivedWal: () => postgres.archive.saveBacklog({}),
    requireBasebackup: (required) => {
      postgres.requiresBasebackup = required;
    },
    beforeClone: (reuse) => {
      postgres.reuseData = reuse;
    },
  };
}

function siteCopyOnDemand(options: Options, closed: AbortSignal) {
  const { config, postgres, store, policy, runtime } = options;
  const journalPath = (): string => join(config().tenure.state_dir, 'site-copy.json');
  const load = async (): Promise<SiteCopier> => {
    const context = {
      ...memberContext(options, closed, "the site's clone"),
      store,
      keepDiscardedWal: async (upstream: Upstream): Promise<void> => {
        const source = new Source(postgres.parts, upstream, closed);
        const target = { source, facts: await source.identify() };
        await postgres.discarded.keep(target, () => undefined, closed);
      },
      hasJob: () => runtime().hasJob,
      holdStopped: (why: string | null) => policy.holdStopped(why),
    };
    return await (await import('./site-copy.ts')).SiteCopier.load(context, journalPath());
  };
  let copier: SiteCopier | undefined;
  let lastRead: { readonly id: string | undefined; readonly at: number } | undefined;
  let givenAfter: number | null = null;
  return {
    async start(): Promise<void> {
      if (await exists(journalPath())) copier = await load();
    },
    async see({ cluster, postgres, since }: PartialObservation): Promise<ExclusiveWork | null> {
      if (!cluster.known) return null;
      const id = cluster.value.otherSite?.copy?.id;
      if (lastRead !== undefined && lastRead.id !== id) givenAfter = lastRead.at;
      lastRead = { id, at: since };
      if (id !== undefined) copier ??= await load();
      return (await copier?.see(cluster.value, postgres, givenAfter)) ?? null;
    },
  };
}

export type Replacements = ReturnType<typeof newReplacements>;

export function newReplacements(options: Options) {
  const closing = new AbortController();
  const upgrade = onDemand(options, 'upgrade', async (journalPath) => {
    const { UpgradeMember } = await import('../upgrade/member.ts');
    return await UpgradeMember.load(upgradeContext(options, closing.signal), journalPath);
  });
  const restore = onDemand(options, 'restore', async (journalPath) => {
    const { RestoreMember } = await import('../restore/member.ts');
    return await RestoreMember.load(restoreContext(options, closing.signal), journalPath);
  });
  const siteCopy = siteCopyOnDemand(options, closing.signal);
  return {
    upgrade,
    restore,
    /** @throws Error a journal is damaged */
    start: () => Promise.all([upgrade.start(), restore.start(), siteCopy.start()]),
    see: async (seen: PartialObservation) =>
      (await upgrade.see(seen)) ?? (await restore.see(seen)) ?? siteCopy.see(seen),
    /** Undoes a running conversion, and stops a restore or preview, which the next daemon starts again. */
    close: () => closing.abort(),
  };
}
