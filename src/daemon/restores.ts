/** Connects the code of restores in place to the daemon, and loads it only once it is needed. */
import { join } from 'node:path';
import { exists } from '../base/files.ts';
import type { ExclusiveWork } from '../ha/loop.ts';
import type { PartialObservation } from '../ha/observe/partial-observation.ts';
import type { RestoreCheck, RestoreCheckRequest } from '../protocol/restore.ts';
import type { Context } from '../restore/context.ts';
import type { RestoreMember } from '../restore/member.ts';
import { OnDemand } from './on-demand.ts';
import { memberContext, type UpgradesOptions } from './upgrades.ts';

const PEER_MS = 5000;

type Options = UpgradesOptions & Pick<Context, 'awaitPoolers'>;

export class Restores {
  readonly #options: Options;
  readonly #closed = new AbortController();
  readonly #member = new OnDemand<RestoreMember>(async () => {
    const { RestoreMember } = await import('../restore/member.ts');
    return await RestoreMember.load(this.#context(), this.#closed.signal);
  });

  constructor(options: Options) {
    this.#options = options;
  }

  /** @throws Error the journal of a restore is damaged */
  async start(): Promise<void> {
    const journal = join(this.#options.config().tenure.state_dir, 'restore.json');
    if (await exists(journal)) await this.#member.get();
  }

  async see({ cluster, postgres }: PartialObservation): Promise<ExclusiveWork | null> {
    if (!this.#member.isInUse && !(cluster.known && cluster.value.restore)) return null;
    return (await this.#member.get()).see(cluster, postgres);
  }

  async check(request: RestoreCheckRequest): Promise<RestoreCheck> {
    return await (await this.#member.get()).check(request);
  }

  replace(record: unknown, modRevision: number): Promise<boolean> {
    return this.#options.store.restore.replace(record, modRevision);
  }

  /** Stops a running restore or preview. The next daemon starts it again. */
  close(): void {
    this.#closed.abort();
  }

  #context(): Context {
    const { config, postgres, store, peers, runtime, awaitPoolers } = this.#options;
    return {
      ...memberContext(this.#options, 'the restore in place'),
      store,
      config,
      awaitPoolers,
      holdsLeaderKey: () => runtime().holdsLeaderKey,
      expectRestore: (expected) => runtime().expectRestore(expected),
      answers: (apiUrl) => peers.liveness(apiUrl, PEER_MS),
      saveUnarchivedWal: () => postgres.archive.saveBacklog({}),
      requireBasebackup: (required) => {
        postgres.requiresBasebackup = required;
      },
    };
  }
}
