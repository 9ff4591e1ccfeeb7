/** Parses the permanent and ignored replication slots of `/config`. */

import * as z from 'zod';
import { isObject, type Tree } from '../base/objects.ts';
import type { LogicalSlot, Settings, SlotMatcher } from '../core/model/settings.ts';
import { SLOT_KEYS } from '../core/model/settings.ts';
import { textOf } from '../core/model/text.ts';
import { keptSlots } from '../core/slots/consumer-slots.ts';
import { keepsCopies } from '../core/slots/ownership.ts';
import type { ServerSettings } from '../postgres/postgres.ts';

const NAME = /^[a-z0-9_]{1,63}$/;

/** `{name: {type: physical}}`. A value that is not a map is accepted too. */
export function slotMap() {
  const allowed =
    'a map from slot name ([a-z0-9_], at most 63 characters) to {type: physical} or {type: logical, database, plugin}';
  return z
    .record(z.string().regex(NAME, { error: allowed }), z.unknown(), { error: allowed })
    .meta({ allowed });
}

/** `[{name: a}, {type: logical, plugin: b}]`. */
export function slotMatchers() {
  const allowed = 'a list of maps with name, type, database or plugin';
  const word = z.union([z.string(), z.number()], { error: allowed }).nullish();
  const matcher = z.looseObject(
    { name: word, type: word, database: word, plugin: word },
    { error: allowed },
  );
  return z.array(matcher, { error: allowed }).meta({ allowed });
}

type Maps = { readonly [K in (typeof SLOT_KEYS)[number]]?: Tree | undefined };

type PermanentSlots = Pick<Settings, 'permanentSlots' | 'logicalSlots' | 'inapplicableSlots'>;

/** Uses the first of `SLOT_KEYS` whose map is not empty. */
export function permanentSlots(
  values: Maps,
  warnings: string[],
  standbyCluster = false,
): PermanentSlots {
  const key = SLOT_KEYS.find((one) => Object.keys(values[one] ?? {}).length > 0) ?? 'slots';
  const physical: string[] = [];
  const logicalSlots: LogicalSlot[] = [];
  const inapplicableSlots: string[] = [];
  const otherKind = standbyCluster ? 'primary' : 'standby';
  for (const [name, what] of Object.entries(values[key] ?? {})) {
    const entry: Tree = isObject(what) ? what : {};
    const slot = slotOf(name, entry, (text) => warnings.push(`/config ${key}.${name} ${text}`));
    if (slot === 'physical')
      (entry.cluster_type === otherKind ? inapplicableSlots : physical).push(name);
    else if (slot !== null) logicalSlots.push(slot);
  }
  return {
    permanentSlots: physical,
    ...(logicalSlots.length > 0 && { logicalSlots }),
    ...(inapplicableSlots.length > 0 && { inapplicableSlots }),
  };
}

function slotOf(
  name: string,
  entry: Tree,
  warn: (text: string) => void,
): LogicalSlot | 'physical' | null {
  const { database, plugin, cluster_type: kind } = entry;
  const type = entry.type ?? (plugin === undefined ? 'physical' : 'logical');
  if (kind != null && kind !== 'primary' && kind !== 'standby')
    warn('has a cluster_type other than primary or standby, which has no effect');
  if (type === 'physical') return type;
  if (type !== 'logical') warn('is ignored: type must be physical or logical');
  else if (kind === 'standby') warn('is ignored: a standby cluster has no logical slots');
  else if (isName(database) && isName(plugin))
    return { name, database: textOf(database), plugin: textOf(plugin) };
  else warn('is ignored: a logical slot needs a database and a plugin');
  return null;
}

function isName(value: unknown): boolean {
  return typeof value === 'number' || (typeof value === 'string' && /^[^\0]+$/.test(value));
}

/**
 * Adds the logical slots that a standby copies, and the hot_standby_feedback that protects them.
 * @param hasCascade another member streams from this one, which must pass its feedback on
 */
export function withLogicalSlots(
  given: ServerSettings,
  settings: Settings,
  hasCascade: boolean,
): ServerSettings {
  const { keepsConsumerSlots, useSlots, standbyCluster } = settings;
  if (!useSlots || standbyCluster) return given;
  const copiedSlots = keptSlots(settings);
  const copies = keepsCopies(settings);
  const keeper = settings.tags.replicatefrom === null ? 'postgres' : 'daemon';
  const isLogical = given.parameters.wal_level?.toLowerCase() === 'logical';
  const server: ServerSettings = {
    ...given,
    ...(copies && isLogical && { failoverCopies: keeper }),
    ...(keepsConsumerSlots && { keepsConsumerSlots }),
  };
  if (copiedSlots.length === 0 || !(copies || hasCascade)) return server;
  const withFeedback = <T extends Pick<ServerSettings, 'parameters'>>(some: T): T => ({
    ...some,
    parameters: { ...some.parameters, hot_standby_feedback: 'on' },
  });
  const { byRole } = server;
  return {
    ...withFeedback(server),
    ...(byRole && { byRole: { ...byRole, replica: withFeedback(byRole.replica) } }),
    ...(copies && { copiedSlots }),
  };
}

export function ignoredSlots(matchers: readonly Tree[]): readonly SlotMatcher[] {
  return matchers.map(({ name, type, database, plugin }) => ({
    name: name == null ? null : textOf(name),
    type: type == null ? null : textOf(type),
    logicalOnly: database != null || plugin != null,
    ...(isName(database) && { database: textOf(database) }),
    ...(isName(plugin) && { plugin: textOf(plugin) }),
  }));
}
