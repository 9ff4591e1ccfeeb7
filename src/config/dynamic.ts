/** Reads `/config` key by key, so that an invalid value affects only its key and never fails the HA cycle (S4). */

import * as z from 'zod';
import { isObject, type Tree } from '../base/objects.ts';
import { replicaMethodNames } from './custom-methods.ts';
import { describeFound, isSecretPath } from './errors.ts';
import { renamedPostgresql } from './input/former-names.ts';
import { withoutBlankEntries } from './input/tolerance.ts';
import { withoutNulls } from './merge.ts';
import { dynamicPostgresqlSchema, dynamicSchema, LOCAL_ONLY_POSTGRESQL } from './schema/dynamic.ts';
import { inspect, jsonSchema } from './schema/inspect.ts';

type Values<T extends z.ZodObject> = Partial<z.output<T>>;

export interface Dynamic {
  /** Without `postgresql`, which has its own field. */
  readonly values: Values<typeof dynamicSchema>;
  readonly postgresql: Values<typeof dynamicPostgresqlSchema>;
  /** Without the keys that have no value. */
  readonly raw: Tree;
  readonly warnings: readonly string[];
}

const dynamicJsonSchema = jsonSchema(dynamicSchema);
const postgresqlNode = jsonSchema(dynamicPostgresqlSchema);

/** Warns of the keys under `postgresql` that have no effect in `/config`. */
function postgresqlWarnings(tree: Tree, known: Tree, methods: readonly string[]): string[] {
  return Object.keys(tree).flatMap((key) => {
    if (key in known || methods.includes(key)) return [];
    if (LOCAL_ONLY_POSTGRESQL.has(key))
      return [
        `/config postgresql.${key} is ignored: it is specific to a member; set it in the local file`,
      ];
    return [`/config postgresql.${key} has no effect: set it in the local file of each member`];
  });
}

/** The sections of custom methods, unchanged. */
function methodsOf(tree: Tree, names: readonly string[]): Tree {
  return Object.fromEntries(
    names.flatMap((name) => (isObject(tree[name]) ? [[name, tree[name]]] : [])),
  );
}

function onlyKnown(tree: Tree): Tree {
  return Object.fromEntries(
    Object.entries(tree).filter(([key]) => key in dynamicPostgresqlSchema.shape),
  );
}

export function readDynamic(tree: Tree): Dynamic {
  const clean = withoutBlankEntries(dynamicSchema, withoutNulls(tree));
  const warnings: string[] = [];
  const { postgresql: section, ...rest } = clean;
  const { postgresql: _postgresql, ...shape } = dynamicSchema.shape;
  const values = readEach(shape, rest, [], warnings);
  const below = isObject(section) ? renamedPostgresql(section) : {};
  if (section !== undefined && !isObject(section)) {
    warnings.push(
      `/config postgresql: found ${describeFound(section, false)}, allowed: a map; the section is ignored`,
    );
  }
  const methods = replicaMethodNames(below, rest.standby_cluster);
  const postgresql = {
    ...methodsOf(below, methods),
    ...readEach(dynamicPostgresqlSchema.shape, below, ['postgresql'], warnings),
  };
  const found = inspect(dynamicJsonSchema, rest);
  const inside = inspect(postgresqlNode, onlyKnown(below), ['postgresql']);
  warnings.push(...[...found.warnings, ...inside.warnings].map((line) => `/config ${line}`));
  warnings.push(...postgresqlWarnings(below, dynamicPostgresqlSchema.shape, methods));
  return { values, postgresql, raw: clean, warnings };
}

function readEach<S extends z.ZodRawShape>(
  shape: S,
  tree: Tree,
  at: readonly string[],
  warnings: string[],
): Partial<z.output<z.ZodObject<S>>> {
  const read: Record<string, unknown> = {};
  for (const [key, schema] of Object.entries(shape)) {
    const value = tree[key];
    if (value === undefined) continue;
    const parsed = z.safeParse(schema, value);
    if (parsed.success) read[key] = parsed.data;
    else {
      const path = [...at, key];
      const rest = withoutFaulty(schema, value, parsed.error, path, warnings);
      if (rest !== null) {
        read[key] = rest.data;
        continue;
      }
      const allowed = parsed.error.issues[0]?.message ?? 'something else';
      const found = describeFound(value, isSecretPath(path));
      warnings.push(
        `/config ${path.join('.')}: found ${found}, allowed: ${allowed}; the default is used`,
      );
    }
  }
  return read as Partial<z.output<z.ZodObject<S>>>;
}

/**
 * Drops the invalid entries of a map, so that one bad parameter does not cost a running server all the others. Returns
 * null if that does not make the value valid. Lists are never filtered, because the order of pg_hba decides access.
 */
function withoutFaulty(
  schema: z.core.$ZodType,
  value: unknown,
  { issues }: z.core.$ZodError,
  at: readonly string[],
  warnings: string[],
): { readonly data: unknown } | null {
  const faulty = new Map(issues.map(({ path, message }) => [path[0], message]));
  if (!isObject(value) || faulty.has(undefined)) return null;
  const parsed = z.safeParse(
    schema,
    Object.fromEntries(Object.entries(value).filter(([name]) => !faulty.has(name))),
  );
  if (!parsed.success) return null;
  for (const [name, allowed] of faulty) {
    const path = [...at, String(name)];
    const found = describeFound(value[String(name)], isSecretPath(path));
    warnings.push(
      `/config ${path.join('.')}: found ${found}, allowed: ${allowed}; the value is ignored`,
    );
  }
  return parsed;
}

/** Patroni's name for the copy of `/config` in the data directory. Both programs read it. */
export const CACHE_FILE = 'patroni.dynamic.json';
