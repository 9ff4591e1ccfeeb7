/** `log.loggers`: a log level for each part of the daemon, under the name of Patroni's logger for that part. */
import type { Config } from './config.ts';

export const LOGGERS = {
  main: 'patroni.__main__',
  api: 'patroni.api',
  config: 'patroni.config',
  etcd: 'patroni.dcs.etcd3',
  ha: 'patroni.ha',
  postgres: 'patroni.postgresql',
  callbacks: 'patroni.postgresql.callback_executor',
  watchdog: 'patroni.watchdog.base',
} as const;

export type LoggerName = keyof typeof LOGGERS;
export type LogLevels = Pick<Config['log'], 'level' | 'loggers'>;

/** `a.b.c`, `a.b`, `a`. */
function withParents(name: string): readonly string[] {
  return name.split('.').map((_, index, parts) => parts.slice(0, parts.length - index).join('.'));
}

/** As in Python, a logger without a level has that of its nearest parent. */
export function loggerLevel(
  { level, loggers = {} }: LogLevels,
  logger: LoggerName,
): LogLevels['level'] {
  return withParents(LOGGERS[logger]).flatMap((name) => loggers[name] ?? [])[0] ?? level;
}

export function loggerWarnings({ loggers = {} }: LogLevels): readonly string[] {
  const known = Object.values(LOGGERS).flatMap(withParents);
  const unknown = Object.keys(loggers).filter((name) => !known.includes(name));
  if (unknown.length === 0) return [];
  return [
    `log.loggers has no effect for ${unknown.join(', ')}; the loggers are ${Object.values(LOGGERS).join(', ')}`,
  ];
}
