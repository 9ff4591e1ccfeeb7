/** The configuration of a simulated node, as the real code reads it. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Config, loadConfig } from '../../src/config/index.ts';
import type { Schedule } from './schedule.ts';

let loaded: Config | null = null;

/** Read by the real code, once. */
export function baseConfig(): Config {
  if (loaded !== null) return loaded;
  const folder = mkdtempSync(join(tmpdir(), 'tenure-sim-'));
  const path = join(folder, 'node.yml');
  const text = `scope: demo
name: n1
restapi: {listen: '127.0.0.1:8008'}
etcd3: {hosts: '127.0.0.1:2379'}
bootstrap: {dcs: {}}
postgresql:
  listen: 127.0.0.1:5432
  data_dir: /srv/n1/data
  authentication: {replication: {username: replicator, password: secret}}
`;
  try {
    writeFileSync(path, text);
    loaded = loadConfig(path, {}).config;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
  return loaded;
}

function synchronous({ synchronous: mode, strict, standbys }: Schedule['modes']): object {
  return {
    synchronous_mode: mode,
    synchronous_mode_strict: strict,
    synchronous_node_count: standbys,
  };
}

export function configOf(
  name: string,
  {
    timing,
    maximumLag,
    usePgRewind,
    modes,
    tags,
  }: Pick<Schedule, 'timing' | 'maximumLag' | 'usePgRewind' | 'modes' | 'tags'>,
): Config {
  const base = baseConfig();
  const mayRemove = !(modes.keepsData === true && usePgRewind);
  const tenure = {
    maximum_lag_on_reads: 0,
    ...(modes.takeover && { takeover_after: '1s' }),
    ...(modes.timeouts && { standby_timeout: '2s', hang_timeout: '10s' }),
    ...(tags?.[name]?.zone !== undefined && { synchronous_cross_zone: true }),
  };
  return {
    ...base,
    name,
    tags: tags?.[name] ?? {},
    bootstrapDynamic: {
      ...timing,
      maximum_lag_on_failover: maximumLag,
      ...(modes.failsafe ? { failsafe_mode: true } : {}),
      ...(modes.synchronous === 'off' ? { synchronous_mode: 'off' } : synchronous(modes)),
      tenure,
      postgresql: {
        use_pg_rewind: usePgRewind,
        remove_data_directory_on_rewind_failure: mayRemove,
        remove_data_directory_on_diverged_timelines: mayRemove,
      },
    },
  };
}
