/** Validates a change to `/config` before it is written, so that the caller gets the errors. */

import * as z from 'zod';
import { isObject, type Tree, valueAt } from '../base/objects.ts';
import { MAX_BYTES, TOO_LARGE } from '../core/model/input-limits.ts';
import { asksForStandbyCluster } from '../core/model/settings.ts';
import { textOf } from '../core/model/text.ts';
import { narrowingWarnings } from './access.ts';
import { readDynamic } from './dynamic.ts';
import { describeFound, mayHoldSecret, pathText } from './errors.ts';
import { withoutBlankEntries } from './input/tolerance.ts';
import { withoutNulls } from './merge.ts';
import { dynamicPostgresqlSchema, dynamicSchema } from './schema/dynamic.ts';
import { inspect, jsonSchema } from './schema/inspect.ts';
import { NEEDS_SOURCE } from './schema/standby-cluster.ts';
import { parseDuration } from './schema/values.ts';
import { secretFaults } from './secret-faults.ts';
import { permanentSlots } from './slots.ts';
import {
  effectiveTiming,
  OUR_FLOORS,
  PATRONI_FLOORS,
  TIMING_KEYS,
  wantedTiming,
} from './timing.ts';
import { plainly } from './unit-conversion.ts';
import { parametersOf, parameterWarnings } from './unusable-parameters.ts';

/**
 * One line for each changed value that is invalid. Existing faults, and unknown keys outside `tenure`, are accepted.
 * @param patroni the members that run Patroni, whose higher minimums then apply to all
 */
export function dynamicFaults(before: Tree, after: Tree, patroni: readonly string[]): string[] {
  const size = (tree: Tree): number => Buffer.byteLength(JSON.stringify(tree));
  // A configuration that is already too large must still accept a pause.
  if (size(after) > MAX_BYTES && size(before) <= MAX_BYTES)
    return [`the configuration would be ${TOO_LARGE}`];
  const secrets = secretFaults(before, after);
  if (secrets.length > 0) return secrets;
  const asRead = (tree: Tree): Tree => withoutBlankEntries(dynamicSchema, withoutNulls(tree));
  return valueFaults(asRead(before), asRead(after), patroni);
}

/** What a change adds that is stored but will not take effect. It is not refused: scripts keep their own keys there. */
export function dynamicWarnings(before: Tree, after: Tree): string[] {
  const known = new Set(warningsOf(before));
  return [
    ...warningsOf(after).filter((line) => !known.has(line)),
    ...narrowingWarnings(before, after),
  ];
}

function warningsOf(tree: Tree): string[] {
  const { values, warnings: read } = readDynamic(tree);
  const warnings = [...read];
  permanentSlots(values, warnings);
  return [
    ...warnings.map((line) => line.replace(/^\/config /, '')),
    ...effectiveTiming(wantedTiming(values), true).warnings,
    ...parameterWarnings(parametersOf(tree)),
  ];
}

function valueFaults(before: Tree, after: Tree, patroni: readonly string[]): string[] {
  const { postgresql, ...shape } = dynamicSchema.shape;
  const faults = faultsOf(shape, before, after, []);
  // No script keeps its own keys there, so an unknown one is misspelt or misplaced.
  const own = changedPart(before.tenure, after.tenure);
  faults.push(...inspect(jsonSchema(shape.tenure), own, ['tenure']).warnings);
  const section = after.postgresql;
  if (section !== undefined && section !== null && !isObject(section))
    faults.push(fault(['postgresql'], section, 'a map'));
  if (isObject(section)) {
    const old = isObject(before.postgresql) ? before.postgresql : {};
    const { authentication } = section;
    if (
      authentication !== undefined &&
      authentication !== null &&
      !same(authentication, old.authentication)
    )
      faults.push(
        fault(
          ['postgresql', 'authentication'],
          authentication,
          'not set (/config is readable without a password; use the local file)',
        ),
      );
    faults.push(...faultsOf(dynamicPostgresqlSchema.shape, old, section, ['postgresql']));
  }
  const { standby_cluster: asked } = after;
  if (
    isObject(asked) &&
    Object.keys(asked).length > 0 &&
    !asksForStandbyCluster(asked) &&
    !same(asked, before.standby_cluster)
  )
    faults.push(fault(['standby_cluster'], asked, NEEDS_SOURCE));
  if (faults.length > 0) return faults;
  return [...unitFaults(before, after, patroni), ...floorFaults(before, after, patroni)];
}

function changedPart(before: unknown, after: unknown): Tree {
  const old = isObject(before) ? before : {};
  return Object.fromEntries(
    Object.entries(isObject(after) ? after : {}).flatMap(([key, value]) => {
      if (same(value, old[key])) return [];
      if (!isObject(value) || !isObject(old[key])) return [[key, value]];
      const below = changedPart(old[key], value);
      return Object.keys(below).length === 0 ? [] : [[key, below]];
    }),
  );
}

/** Refuses units that {@link plainly} has not converted, because Patroni would ignore all of `/config` for one. */
function unitFaults(before: Tree, after: Tree, patroni: readonly string[]): string[] {
  if (patroni.length === 0) return [];
  return Object.entries(plainly(after)).flatMap(([key, plain]) =>
    plain === after[key] ||
    same(after[key], before[key]) ||
    /^\s*[-+]?\d+\s*$/.test(textOf(after[key]))
      ? []
      : [
          fault(
            [key],
            after[key],
            `${plain}, without a unit, while ${patroni.join(', ')} runs Patroni`,
          ),
        ],
  );
}

function faultsOf(
  shape: z.ZodRawShape,
  before: Tree,
  after: Tree,
  at: readonly string[],
): string[] {
  return Object.entries(shape).flatMap(([key, schema]) => {
    const value = after[key];
    if (value === undefined || value === null || same(value, before[key])) return [];
    const parsed = z.safeParse(schema, value);
    if (parsed.success) return [];
    const issue = parsed.error.issues[0];
    const path = [...at, key, ...(issue?.path ?? [])];
    const found = valueAt(value, issue?.path ?? []);
    return [fault(path, found, issue?.message ?? 'something else')];
  });
}

function fault(path: readonly PropertyKey[], found: unknown, allowed: string): string {
  return `${pathText(path)}: found ${describeFound(found, mayHoldSecret(path))}, allowed: ${allowed}`;
}

function same(one: unknown, other: unknown): boolean {
  return JSON.stringify(one) === JSON.stringify(other);
}

/** Members raise a value that is below their minimum, and could then disagree about the length of the lease. */
function floorFaults(before: Tree, after: Tree, patroni: readonly string[]): string[] {
  const floors = patroni.length > 0 ? PATRONI_FLOORS : OUR_FLOORS;
  return TIMING_KEYS.flatMap(([name, key]) => {
    const value = parseDuration(after[key]);
    if (value === undefined || value >= floors[name] || same(after[key], before[key])) return [];
    const who = patroni.length > 0 ? ` while ${patroni.join(', ')} runs Patroni` : '';
    return [fault([key], after[key], `at least ${floors[name] / 1000} (seconds)${who}`)];
  });
}
