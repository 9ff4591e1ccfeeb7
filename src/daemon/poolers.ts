/** Connects the pooler code to the daemon, and loads it only once `tenure.poolers` is set. */
import { type Config, postgresOptions } from '../config/index.ts';
import type { Context, PoolerSettings } from '../poolers/context.ts';
import type { MarkerStore } from '../poolers/markers.ts';
import type { Poolers } from '../poolers/poolers.ts';
import type { Credentials } from '../postgres/options.ts';
import { keysOf } from '../store/codec/keys.ts';

export class PoolerLoader {
  readonly #context: Omit<Context, 'settings'>;
  readonly #store: MarkerStore;
  #loaded:
    | { readonly poolers: Poolers; readonly current: { settings: PoolerSettings } }
    | undefined;

  constructor(context: Omit<Context, 'settings'>, store: MarkerStore) {
    this.#context = context;
    this.#store = store;
  }

  get poolers(): Poolers | undefined {
    return this.#loaded?.poolers;
  }

  /** At the start and at each reload. Removed poolers that are paused are still resumed. */
  async configure(config: Config): Promise<void> {
    if (this.#loaded === undefined && !config.tenure.poolers?.length) return;
    const { Poolers } = await import('../poolers/poolers.ts');
    const current = { settings: settingsOf(config) };
    if (this.#loaded !== undefined) {
      this.#loaded.current.settings = current.settings;
      return;
    }
    const context = { ...this.#context, settings: () => current.settings };
    const prefix = keysOf(config.namespace, config.scope).poolers;
    this.#loaded = { poolers: new Poolers(context, this.#store, prefix), current };
    this.#loaded.poolers.followReadOnly();
  }
}

export const poolerUsers = (config: Config): Credentials[] =>
  settingsOf(config).urls.map(({ user }) => user);

function settingsOf(config: Config): PoolerSettings {
  const { tenure } = config;
  const fallback = tenure.pooler_password ? { password: tenure.pooler_password } : {};
  return {
    urls: (tenure.poolers ?? []).map((url) => ({ ...url, user: { ...fallback, ...url.user } })),
    drainTimeoutMs: tenure.pooler_drain_timeout ?? 3000,
    pauseTimeoutMs: tenure.pooler_pause_timeout ?? 30_000,
    routeDelayMs: tenure.pooler_route_delay ?? 1000,
    superuser: postgresOptions(config).superuser,
    database: config.postgresql.database,
  };
}
