/** The PgBouncer settings that a pause sets to 0 for a while, and their restoration. */
import type { ChangedSetting } from '../protocol/poolers.ts';
import type { PgBouncer } from './pgbouncer.ts';

/** The values before the pause. */
export interface OriginalSettings {
  /** It is 0 during the pause, because it starts logins even in a paused database. */
  readonly minPoolSize: number;
  /** It may be 0 for a moment after RESUME. Absent: the stored marker does not have it. */
  readonly loginRetrySeconds?: number | undefined;
}

export async function readSettings(pooler: PgBouncer): Promise<OriginalSettings> {
  const config = await pooler.config();
  return {
    minPoolSize: Number(config.min_pool_size),
    loginRetrySeconds: Number(config.server_login_retry),
  };
}

/**
 * The settings that are still 0 from the pause. Any other value comes from a reload, a restart or an operator, and is
 * left alone.
 */
export async function changedSettings(
  pooler: PgBouncer,
  { minPoolSize, loginRetrySeconds = 0 }: OriginalSettings,
): Promise<ChangedSetting[]> {
  const config = await pooler.config();
  const settings: ChangedSetting[] = [
    { name: 'min_pool_size', original: minPoolSize },
    { name: 'server_login_retry', original: loginRetrySeconds },
  ];
  return settings.filter(({ name, original }) => original > 0 && Number(config[name]) === 0);
}

/** @throws Error a setting may still be 0 */
export async function restoreSettings(pooler: PgBouncer, before: OriginalSettings): Promise<void> {
  const changed = await changedSettings(pooler, before);
  if (changed.length === 0) return;
  for (const { name, original } of changed) await pooler.set({ [name]: original });
  const [left] = await changedSettings(pooler, before);
  if (left !== undefined) throw new Error(`${left.name} is still 0 after SET`);
}
