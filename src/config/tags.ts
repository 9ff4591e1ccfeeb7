/** This member's tags, as it applies and publishes them (C-5.12). */

import type { Tree } from '../base/objects.ts';
import type { Tags } from '../core/model/settings.ts';
import { parseTags } from '../core/model/tags.ts';
import type { LocalConfig } from './schema/schema.ts';

type LocalTags = LocalConfig['tags'];

/** These tags are not published when they are false. */
const BOOLEAN_TAGS = ['clonefrom', 'nofailover', 'noloadbalance', 'nosync', 'nostream'];
/** A false boolean is published all the same when its priority is set. */
const PRIORITY_OF: Readonly<Record<string, string>> = {
  nofailover: 'failover_priority',
  nosync: 'sync_priority',
};

export function effectiveTags(tags: LocalTags, typed: Tree = {}): Tags {
  return { ...parseTags(tags), raw: asTyped(publishedTags(tags), typed) };
}

/**
 * Restores the file's order, and the quotes of a priority. Booleans stay booleans: Patroni would take
 * the text "false" for true, and other members would not wait for this one (see `staysOutOfRace`).
 */
function asTyped(published: Tree, typed: Tree): Tree {
  const names = Object.keys({ ...typed, ...published }).filter((name) =>
    Object.hasOwn(published, name),
  );
  return Object.fromEntries(
    names.map((name) => {
      const value = published[name];
      const quoted = typeof value === 'number' && typed[name] === String(value);
      return [name, quoted ? typed[name] : value];
    }),
  );
}

function publishedTags(tags: LocalTags): Tree {
  return Object.fromEntries(
    Object.entries(tags).filter(([name, value]) => {
      if (value === undefined) return false;
      if (value !== false || !BOOLEAN_TAGS.includes(name)) return true;
      return PRIORITY_OF[name] !== undefined && tags[PRIORITY_OF[name]] !== undefined;
    }),
  );
}

/** Warns of contradictory tags, with Patroni's messages. */
export function tagConflicts(tags: LocalTags): string[] {
  return [
    conflict('nofailover', tags.nofailover, 'failover_priority', tags.failover_priority),
    conflict('nosync', tags.nosync, 'sync_priority', tags.sync_priority),
  ].filter((line) => line !== null);
}

function conflict(
  name: string,
  value: boolean | undefined,
  priorityName: string,
  priority: number | undefined,
): string | null {
  if (value === undefined || priority === undefined || value === priority <= 0) return null;
  const shown = value ? 'True' : 'False';
  return `Conflicting configuration between ${name}: ${shown} and ${priorityName}: ${priority}. Defaulting to ${name}: ${shown}`;
}
