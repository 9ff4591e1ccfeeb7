/**
 * The settings of a private server, which is one that Tenure starts for its own purposes instead of for clients. Such a
 * server does only what Tenure tells it. Anything else would change data that no standby receives, or would take
 * changes from a publisher that the real server then never gets.
 */

type Values = Readonly<Record<string, string>>;

interface PrivateSetting {
  readonly name: string;
  readonly value: string;
  /** The first major version that has the setting. */
  readonly since?: number;
}

const SETTINGS: readonly PrivateSetting[] = [
  { name: 'listen_addresses', value: '' },
  { name: 'max_logical_replication_workers', value: '0' },
  // This also stops the schedulers of extensions, such as pg_cron, and with them their jobs.
  { name: 'max_worker_processes', value: '0' },
  { name: 'autovacuum', value: 'off' },
  // A login trigger would fire for each of Tenure's and pg_upgrade's connections.
  { name: 'event_triggers', value: 'off', since: 17 },
  // archive_mode is left alone, so that the real server can still archive this server's WAL, and the archive has no gap.
  { name: 'archive_command', value: '' },
  { name: 'archive_library', value: '', since: 15 },
  // No standby can connect, so a commit would wait for ever.
  { name: 'synchronous_standby_names', value: '' },
  { name: 'logging_collector', value: 'off' },
];

/** They must take precedence over the member's configuration files, including postgresql.auto.conf. */
export function privateSettings(version: number): Values {
  const known = SETTINGS.filter(({ since = 0 }) => version >= since);
  return Object.fromEntries(known.map(({ name, value }) => [name, value]));
}

/** The same as arguments of `postgres`. None of them needs quoting in a shell. */
export function privateArguments(version: number): string[] {
  return Object.entries(privateSettings(version)).map(([name, value]) => `--${name}=${value}`);
}

/**
 * For a server that needs the real `max_worker_processes`. Its caller must have another reason why no worker can
 * change data.
 */
export function withoutWorkerLimit({ max_worker_processes: _, ...others }: Values): Values {
  return others;
}
