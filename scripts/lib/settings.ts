/** The settings of the demo's and the fault runs' clusters: those of `tenurectl init`, and the options that change them. */
import { INITIAL_SETTINGS } from '../../src/machines/daemon/config.ts';
import { type ClusterOptions, merge } from '../../test/support/lab/index.ts';
import { number, text, type Values } from './options.ts';

type Settings = Readonly<Record<string, unknown>>;

/** Seconds, for the runs that wait for the end of a lease. */
export const SHORT_TTL = 5;
/** For faults in quick succession, and so that the limit hides no false takeover. */
export const UNLIMITED_TAKEOVERS = { tenure: { takeover_limit: 1000 } };

/** @param ttl its default, for the help */
export const clusterOptions = (ttl: string | number) => ({
  ttl: number(`seconds a lease lasts without renewal (default ${ttl})`),
  'loop-wait': number('seconds between the HA cycles of an idle daemon (default: a third of ttl)'),
  'retry-timeout': number(
    'seconds until an unresponsive etcd or PostgreSQL counts as failed (default: what ttl leaves)',
  ),
  daemon: text('CMD', 'start this command with the configuration file instead of bin/tenure'),
});

type Chosen = Values<ReturnType<typeof clusterOptions>>;

/** For `bootstrap.dcs`. Another `ttl` takes the other two times along, because they must fit into it. */
export function settingsOf(chosen: Chosen, changes: Settings = {}): Settings {
  const { ttl } = chosen;
  const loopWait = ttl ? Math.max(1, Math.floor(ttl / 3)) : INITIAL_SETTINGS.loop_wait;
  const retryTimeout = ttl
    ? Math.max(1, Math.floor((ttl - loopWait) / 2))
    : INITIAL_SETTINGS.retry_timeout;
  const times = {
    ttl: ttl ?? INITIAL_SETTINGS.ttl,
    loop_wait: chosen['loop-wait'] ?? loopWait,
    retry_timeout: chosen['retry-timeout'] ?? retryTimeout,
  };
  return merge({ ...INITIAL_SETTINGS, ...times }, changes);
}

/** With PgBouncer. Another daemon may support neither quorum mode nor takeover, so it gets a short lease instead. */
export function demoCluster(chosen: Chosen): ClusterOptions {
  if (chosen.daemon === undefined)
    return { dcs: settingsOf(chosen, UNLIMITED_TAKEOVERS), pgbouncer: true };
  const plain = { synchronous_mode: 'off', tenure: undefined };
  return {
    dcs: settingsOf({ ttl: SHORT_TTL, ...chosen }, plain),
    daemon: chosen.daemon.split(' '),
    pgbouncer: true,
    haproxyOptions: { httpchk: true },
  };
}
