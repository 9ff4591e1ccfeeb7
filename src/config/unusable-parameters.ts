/** PostgreSQL parameters that are known to be unusable without asking PostgreSQL. */

import { isObject, type Tree, valueAt } from '../base/objects.ts';
import { controlledProblem } from '../postgres/conf/commandline.ts';
import { isSettingName } from '../postgres/conf/conftext.ts';
import { describeFound } from './errors.ts';
import { settingText } from './schema/values.ts';

/** The keys of a `postgresql` section that hold parameters. */
const SECTIONS = ['parameters', 'parameters_primary', 'parameters_replica', 'recovery_conf'];

export interface Parameter {
  /** The path of its map, for messages. */
  readonly section: string;
  readonly name: string;
  readonly value: string;
}

/** The parameters of a configuration that `before` does not have with the same value. */
export function parametersOf(tree: Tree, before: Tree = {}): Parameter[] {
  return SECTIONS.flatMap((key) => {
    const map = valueAt(tree, ['postgresql', key]);
    return Object.entries(isObject(map) ? map : {}).flatMap(([name, value]) =>
      isScalar(value) && value !== valueAt(before, ['postgresql', key, name])
        ? [{ section: `postgresql.${key}`, name, value: settingText(value) }]
        : [],
    );
  });
}

function isScalar(value: unknown): value is string | number | boolean {
  return ['string', 'number', 'boolean'].includes(typeof value);
}

/** Null: no problem is known. */
export function parameterProblem(name: string, value: unknown): string | null {
  if (!isSettingName(name)) return 'this name cannot be set in postgresql.conf';
  if (isScalar(value)) return controlledProblem(name.toLowerCase(), settingText(value));
  return value === null
    ? null
    : `found ${describeFound(value, true)}, allowed: text, a number or on/off`;
}

export function parameterWarning({ section, name }: Parameter, problem: string): string {
  return `${section}.${name} will not be applied: ${problem}`;
}

export function parameterWarnings(parameters: readonly Parameter[]): string[] {
  return parameters.flatMap((parameter) => {
    const problem = parameterProblem(parameter.name, parameter.value);
    return problem === null ? [] : [parameterWarning(parameter, problem)];
  });
}

/**
 * `next` with the previous value in place of each unusable one, so that a typing error in `/config` does not
 * reset a running server to the default.
 */
export function keepUsable(previous: Tree | null, next: Tree, warnings: string[]): Tree {
  const keep = (path: readonly string[], value: unknown): unknown => {
    const old = valueAt(previous, path);
    if (old === undefined || old === null || value === null) return value;
    const problem = problemAt(path, value);
    if (problem !== null && problemAt(path, old) === null) {
      warnings.push(`/config ${path.join('.')}: ${problem}; keeping the previous value`);
      return old;
    }
    if (problem !== null || !isObject(value)) return value;
    return Object.fromEntries(
      Object.entries(value).map(([key, inner]) => [
        key,
        path.length > 1 || SECTIONS.includes(key) ? keep([...path, key], inner) : inner,
      ]),
    );
  };
  if (next.postgresql === undefined) return next;
  return { ...next, postgresql: keep(['postgresql'], next.postgresql) };
}

/** The path leads to `postgresql`, to a map of parameters in it, or to one parameter. */
function problemAt([, , name]: readonly string[], value: unknown): string | null {
  if (name !== undefined) return parameterProblem(name, value);
  return isObject(value) ? null : `found ${describeFound(value, true)}, allowed: a map`;
}
