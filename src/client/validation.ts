/** Checks option objects. Messages never quote a value, because it may be a secret. */

export type Rule = readonly [expected: string, accepts: (value: unknown) => boolean];
export type Rules = Readonly<Record<string, Rule>>;

/** The longest delay that setTimeout supports. */
const MAX_INTEGER = 2 ** 31 - 1;

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export function integer(min: number, max: number = MAX_INTEGER): Rule {
  return [
    `an integer from ${min} to ${max}`,
    (value) => typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max,
  ];
}

/** pg also takes numbers as the strings that environment variables hold. */
export function orDigits([expected, accepts]: Rule): Rule {
  return [
    expected,
    (value) => accepts(typeof value === 'string' && /^\d+$/.test(value) ? Number(value) : value),
  ];
}

export const STRING: Rule = ['a string', (value) => typeof value === 'string'];
export const BOOLEAN: Rule = ['true or false', (value) => typeof value === 'boolean'];
export const FUNCTION: Rule = ['a function', (value) => typeof value === 'function'];
export const OBJECT: Rule = ['an object', isObject];
export const LIMIT: Rule = [
  'a number, 0 or more',
  (value) => typeof value === 'number' && value >= 0,
];
export const PORT: Rule = orDigits(integer(1, 65_535));

export function validate(where: string, options: unknown, rules: Rules): void {
  if (!isObject(options)) throw new TypeError(`${where}: the options must be an object`);
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || value === null) continue;
    const rule = Object.hasOwn(rules, name) ? rules[name] : undefined;
    if (rule === undefined) {
      const start = name.toLowerCase().slice(0, 6);
      const similar = Object.keys(rules).filter((known) => known.toLowerCase().startsWith(start));
      const hint = similar.length > 0 ? `; did you mean ${similar.join(' or ')}?` : '';
      throw new TypeError(`${where}: unknown option "${name}"${hint}`);
    }
    const [expected, accepts] = rule;
    if (!accepts(value)) throw new TypeError(`${where}: ${name} must be ${expected}`);
  }
}
