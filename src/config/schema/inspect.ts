/** Finds unknown, unsupported and refused keys by comparing a configuration with its JSON Schema. */
import * as z from 'zod';
import { isObject, type Tree } from '../../base/objects.ts';
import { pathText } from '../errors.ts';
import { dynamicSchema } from './dynamic.ts';
import type { Marks } from './unsupported-keys.ts';

/** A node of the JSON Schema, with Tenure's metadata. */
export interface SchemaNode extends Marks {
  readonly properties?: Readonly<Record<string, SchemaNode>>;
  readonly required?: readonly string[];
  readonly items?: SchemaNode;
  readonly default?: unknown;
}

/** The JSON Schema of the accepted input. */
export function jsonSchema(schema: z.ZodType): SchemaNode {
  return z.toJSONSchema(schema, { io: 'input', unrepresentable: 'any' }) as SchemaNode;
}

export interface Findings {
  readonly warnings: readonly string[];
  readonly faults: readonly string[];
}

/**
 * @param at path of `tree` in the whole configuration, for messages
 * @param root schema of the top level, to recognise a section that is indented too far
 */
export function inspect(
  node: SchemaNode,
  tree: Tree,
  at: readonly string[] = [],
  root: SchemaNode = at.length === 0 ? node : {},
): Findings {
  const warnings: string[] = [];
  const faults: string[] = [];
  const known = node.properties ?? {};
  for (const [key, value] of Object.entries(tree)) {
    const path = [...at, key];
    const below = known[key];
    if (below === undefined) {
      if (node.open === true) warnings.push(...misspelledTag(path, Object.keys(known)));
      else if (node.properties) warnings.push(unknownKey(path, Object.keys(known), root));
    } else if (below.refused !== undefined) {
      if (!isOff(value)) faults.push(`${pathText(path)}: ${below.refused}`);
    } else if (below.unsupported !== undefined) {
      if (!isOff(value)) warnings.push(`${pathText(path)} is ignored: ${below.unsupported}`);
    } else if (isObject(value)) {
      const found = inspect(below, value, path, root);
      warnings.push(...found.warnings);
      faults.push(...found.faults);
    }
  }
  return { warnings, faults };
}

/** Whether a value is absent, off or empty. */
export function isOff(value: unknown): boolean {
  if (value === false || value === null || value === undefined) return true;
  if (typeof value === 'string') return ['', 'off', 'false', 'no'].includes(value.toLowerCase());
  if (Array.isArray(value)) return value.length === 0;
  return isObject(value) && Object.keys(value).length === 0;
}

function unknownKey(path: readonly string[], known: readonly string[], root: SchemaNode): string {
  if (path.length === 1 && Object.hasOwn(dynamicSchema.shape, path[0] ?? ''))
    return `${pathText(path)} has no effect here: it is a cluster-wide setting; set it in /config with tenurectl edit-config, or in bootstrap.dcs for a new cluster`;
  const key = path.at(-1) ?? '';
  if (root.properties?.[key]?.properties !== undefined)
    return `${pathText(path)} has no effect here: move the ${key} section to the top level`;
  const near = nearest(key, known);
  return `${pathText(path)} is unknown and has no effect${near ? ` (did you mean ${near}?)` : ''}`;
}

/** Any tag is allowed, so only a very close name is suspicious: `upstream` is not a misspelling of `nostream`. */
function misspelledTag(path: readonly string[], known: readonly string[]): string[] {
  const key = (path.at(-1) ?? '').toLowerCase();
  const near = known.find((name) => edits(key, name, 2) <= (key.length >= 9 ? 2 : 1));
  if (near === undefined) return [];
  return [
    `${pathText(path)} is published as a custom tag and has no effect (did you mean ${near}?)`,
  ];
}

/** The known key within two edits (one for short keys), null when there is none. */
function nearest(key: string, known: readonly string[]): string | null {
  const limit = key.length <= 4 ? 1 : 2;
  let best: string | null = null;
  let bestDistance = limit + 1;
  for (const candidate of known) {
    const distance = edits(key.toLowerCase(), candidate, limit);
    if (distance < bestDistance) [best, bestDistance] = [candidate, distance];
  }
  return best;
}

/** Levenshtein distance, or more than `limit` if the lengths alone differ by more than that. */
function edits(left: string, right: string, limit: number): number {
  if (Math.abs(left.length - right.length) > limit) return limit + 1;
  let previous = Array.from({ length: right.length + 1 }, (_, index) => index);
  for (let row = 1; row <= left.length; row++) {
    const current = [row];
    for (let column = 1; column <= right.length; column++) {
      const change = left[row - 1] === right[column - 1] ? 0 : 1;
      const cost = [
        (previous[column] ?? 0) + 1,
        (current[column - 1] ?? 0) + 1,
        (previous[column - 1] ?? 0) + change,
      ];
      current.push(Math.min(...cost));
    }
    previous = current;
  }
  return previous.at(-1) ?? 0;
}
