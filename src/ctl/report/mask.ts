/** Hides secrets by the name of their key, by the form of the text around them, and by their value wherever it occurs. */
import { Redactor, secretsAmong } from '../../base/log/redact.ts';
import { isObject } from '../../base/objects.ts';
import { SECRET_WORD } from '../../base/secret-names.ts';
import { isSecretPath } from '../../config/errors.ts';
import { withoutQueryText } from './query-text.ts';

const HIDDEN = '***';
/** A shorter value that only might be a secret would hide ordinary words. */
const SHORTEST_GUESS = 8;

/** No secrets, but a report leaves the company. */
const PRIVATE_KEY_NAME = /extra_headers|key[_-]id$/i;
const COMMAND_KEY = /command$|^(callbacks|pre_promote|before_stop|post_bootstrap|post_init)$/i;
/** Below these, `command` is one that Tenure has written for the operator to type. */
const ADVICE_KEY = /^(remedy|procedure)$/;
const PARAMETERS_KEY = /parameters|settings|pending_?restart/i;
const PLAIN_VALUE = /^(on|off|true|false|-?[\d.]{1,7} ?([kMGT]?B|ms|s|min|h|d)?|)$/;

/** As in the remedies that use etcdctl. */
const KEY_FILE = String.raw`-key=/[\w/.-]{1,200}\.(?:key|pem)\s`;
const ASSIGNED = new RegExp(String.raw`${SECRET_WORD}=["']?([^\s"']+)`, 'gi');
/** The rest of the line is hidden, because each program has its own quoting. */
const BEFORE_SECRET = new RegExp(
  [
    String.raw`(?!${KEY_FILE})${SECRET_WORD}\\?["']?\s?[=:] ?`,
    String.raw`${SECRET_WORD}\s+= ?`,
    String.raw`--[\w-]{0,40}${SECRET_WORD} `,
    String.raw`\bpassword\s*(?=(?:E|U&)?'|\$)`,
    String.raw`\b(?:Bearer|Authorization|stats\s+auth|insecure-password)\s`,
    String.raw`^\s*user\s+\S+\s+password\s`,
    String.raw`_command(?: (?=\\?")|\s?= ?)|command was: |Failed to execute `,
  ].join('|'),
  'i',
);
const FORMS: readonly (readonly [RegExp, string])[] = [
  [/:\/\/[^\s"]{0,500}@/g, `://${HIDDEN}@`],
  // The path of a webhook and the query of a signed URL are secrets.
  [
    /(https?:\/\/[^\s/?"',]+[/?])(?![:,;)]|(?:patroni|metrics|ui)\b[^/?]|patroni$)[^\s"']+/g,
    `$1${HIDDEN}`,
  ],
  [/SCRAM-SHA-256\$[\w+/=:$]+|\bmd5[\da-f]{32}\b/g, HIDDEN],
];
const PRIVATE_KEY = /-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*-----|$)/gs;
const LOGGED_PARAMETER = /parameter "([^"]+)"(?: changed to|:) /;

type Path = readonly string[];

export class Mask {
  readonly #redactor = new Redactor();
  readonly #queryText: boolean;
  readonly #names = new Set<string>();

  constructor(queryText: boolean) {
    this.#queryText = queryText;
  }

  /** Public names. Hiding one would reveal that it is also a password. */
  spare(names: readonly string[]): void {
    for (const name of names) this.#names.add(name);
  }

  hide(secrets: readonly string[]): void {
    const lines = secrets.flatMap((secret) => {
      const parts = secret.trim().split(/\s*\n\s*/);
      return parts.length === 1 ? parts : parts.filter(({ length }) => length >= SHORTEST_GUESS);
    });
    const spellings = lines
      .filter((line) => !this.#names.has(line))
      .flatMap((line) => [
        line,
        JSON.stringify(line).slice(1, -1),
        encodeURIComponent(line.toWellFormed()),
        line.replaceAll("'", "''"),
      ]);
    this.#redactor.add(spellings);
  }

  /** Hides the secrets of a configuration from now on, also where a log repeats them. */
  learn(config: unknown): void {
    const found: string[] = [];
    mapLeaves(config, [], (path, value) => {
      const text = String(value);
      const kind = kindOf(path, text);
      if (kind === 'secret' || (kind === 'command' && /\s/.test(text))) found.push(text);
      found.push(...secretsAmong(text.split(/\s+/)));
      for (const [, assigned = ''] of text.matchAll(ASSIGNED)) found.push(assigned);
      return value;
    });
    this.hide(found.filter(({ length }) => length >= SHORTEST_GUESS));
  }

  text(text: string): string {
    const lines = text.replace(PRIVATE_KEY, HIDDEN).split('\n');
    // The values come last, because one such as "password" would spoil the forms.
    return this.#redactor.text(
      lines.map((line) => byForm(this.#queryText ? line : withoutQueryText(line))).join('\n'),
    );
  }

  tree(tree: unknown): unknown {
    return mapLeaves(tree, [], (path, value) => {
      const kind = kindOf(path, String(value));
      if (kind === 'command') return this.text(programOf(String(value)));
      if (kind !== 'plain') return HIDDEN;
      return typeof value === 'string' ? this.text(value) : value;
    });
  }
}

/** `opaque`: only the operator knows what it holds, as with an application's own parameter or the option of a script. */
function kindOf(path: Path, value: string): 'secret' | 'command' | 'opaque' | 'plain' {
  const has = (pattern: RegExp): boolean => path.some((key) => pattern.test(key));
  if (has(ADVICE_KEY)) return 'plain';
  const isLogin = /authentication(\.(superuser|replication|rewind))?$/.test(path.join('.'));
  if (isSecretPath(path) || has(PRIVATE_KEY_NAME) || isLogin) return 'secret';
  if (has(COMMAND_KEY)) return 'command';
  const isCustom = path.some(
    (key, at) => key.includes('.') && PARAMETERS_KEY.test(path[at - 1] ?? ''),
  );
  return (isCustom || path.includes(OPAQUE)) && !PLAIN_VALUE.test(value) ? 'opaque' : 'plain';
}

/** Marks the paths inside a script's section, and inside a `/config` that is no JSON. */
const OPAQUE = '(opaque)';

function mapLeaves(
  value: unknown,
  path: Path,
  map: (path: Path, value: string | number) => unknown,
): unknown {
  if (typeof value === 'string' || typeof value === 'number') return map(path, value);
  if (Array.isArray(value)) return value.map((item) => mapLeaves(item, path, map));
  if (!isObject(value)) return value;
  const isOpaque = (key: string): boolean =>
    typeof value.command === 'string' || (value.kind === 'garbage' && key === 'text');
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [
      key,
      mapLeaves(item, isOpaque(key) ? [...path, OPAQUE, key] : [...path, key], map),
    ]),
  );
}

/** Any argument of a command, and any variable before it, may be a secret. */
function programOf(command: string): string {
  const [program = '', ...rest] = command.trim().split(/\s+/);
  if (!/^[\w./'-]*$/.test(program)) return HIDDEN;
  return rest.length === 0 ? program : `${program} ${HIDDEN}`;
}

function byForm(line: string): string {
  const cut = (text: string, at: RegExpExecArray | null): string =>
    at ? text.slice(0, at.index + at[0].length) + HIDDEN : text;
  const text = FORMS.reduce((rest, [form, shown]) => rest.replace(form, shown), line);
  const parameter = LOGGED_PARAMETER.exec(text);
  const isPlain = kindOf(['parameters', parameter?.[1] ?? ''], text) === 'plain';
  const shown = isPlain ? text : cut(text, parameter);
  return cut(shown, BEFORE_SECRET.exec(shown));
}
