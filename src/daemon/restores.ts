/** Connects the code of restores in place to the daemon, and loads it only once it is needed. */
import { join } from 'node:path';
import { exists } from '../base/files.ts';
import type { ExclusiveWork } from '../ha/loop.ts';
import type { PartialObservation } from '../ha/observe/partial-observation.ts';
import type { RestoreCheck, RestoreCheckRequest } from '../protocol/restore.ts';
import type { Context } from '../restore/context.ts';
import type { RestoreMember } from '../restore/member.ts';
import { memberContext, type UpgradesOptions } from './upgrades.ts';

const PEER_MS = 5000;

type Options = UpgradesOptions & Pick<Context, 'awaitPoolers'>;

export class Restores {
  readonly #options: Options;
  readonly #closed = new AbortController();
  #member: Promise<RestoreMember> | null = null;

  constructor(options: Options) {
    this.#options = options;
  }

  /** @throws Error the journal of a restore is damaged */
  async start(): Promise<void> {
    const journal = join(this.#options.config().tenure.state_dir, 'restore.json');
    if (await exists(journal)) await this.#load();
  }

  async see({ cluster, postgres }: PartialObservation): Promise<ExclusiveWork | null> {
    if (this.#member === null && !(cluster.known && cluster.value.restore)) return null;
    return (await this.#load()).see(cluster, postgres);
  }

  async check(request: RestoreCheckRequest): Promise<RestoreCheck> {
    return await (await this.#load()).check(request);
  }

  replace(record: unknown, modRevision: number): Promise<boolean> {
    return this.#options.store.restore.replace(record, modRevision);
  }

  /** Stops a running restore or preview. The next daemon starts it again. */
  close(): void {
    this.#closed.abort();
  }

  #load(): Promise<RestoreMember> {
    this.#member ??= import('../restore/member.ts')
      .then(({ RestoreMember }) => RestoreMember.load(this.#context(), this.#closed.signal))
      .catch((error: unknown) => {
        this.#member = null;
        throw error;
      });
    return this.#member;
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
