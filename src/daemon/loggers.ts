/** Filters log records by the level of the logger that they belong to. */
import type { Fields, Log } from '../base/log/log.ts';
import { type LoggerName, type LogLevels, loggerLevel } from '../config/loggers.ts';

const RANK = { debug: 0, info: 1, warning: 2, warn: 2, error: 3, critical: 4, fatal: 4 };

/** Events whose subject decides the logger, whichever part reports them. */
const BY_EVENT: Readonly<Record<string, LoggerName>> = {
  etcd: 'etcd',
  lease: 'etcd',
  reload: 'config',
};

/** Assigns the records to `logger`. */
export function named(logger: LoggerName, log: Log): Log {
  return (level, text, fields) => log(level, text, { ...fields, logger });
}

/** Drops the records below their logger's level, and the field that {@link named} added. */
export function filtered(levels: () => LogLevels, log: Log): Log {
  return (level, text, { logger = 'main', ...fields }: Fields = {}) => {
    const name = BY_EVENT[fields.event?.split('.')[0] ?? ''] ?? (logger as LoggerName);
    const minimum = loggerLevel(levels(), name).toLowerCase() as keyof typeof RANK;
    if (RANK[level] >= RANK[minimum]) log(level, text, fields);
  };
}
