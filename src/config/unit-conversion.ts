/**
 * Converts values such as `1MB` and `1min` in `/config` to plain numbers. Patroni 3.0.2 ignores all of `/config`
 * if it finds a unit where it expects a number; later versions do so for ttl, loop_wait and retry_timeout.
 */
import type { Tree } from '../base/objects.ts';
import { parseBoolean, parseBytes, parseDuration } from './schema/values.ts';

function seconds(value: string): number | undefined {
  const parsed = parseDuration(value);
  return parsed === undefined ? undefined : parsed / 1000;
}

const PLAIN: Readonly<Record<string, (value: string) => number | boolean | undefined>> = {
  ttl: seconds,
  loop_wait: seconds,
  retry_timeout: seconds,
  primary_start_timeout: seconds,
  master_start_timeout: seconds,
  primary_stop_timeout: seconds,
  master_stop_timeout: seconds,
  maximum_lag_on_failover: parseBytes,
  maximum_lag_on_syncnode: parseBytes,
  check_timeline: parseBoolean,
};

/** Values that are not strings, or cannot be parsed, stay unchanged. */
export function plainly(dynamic: Tree): Tree {
  return Object.fromEntries(
    Object.entries(dynamic).map(([key, value]) => {
      const read = Object.hasOwn(PLAIN, key) ? PLAIN[key] : undefined;
      return [key, (typeof value === 'string' ? read?.(value) : undefined) ?? value];
    }),
  );
}
