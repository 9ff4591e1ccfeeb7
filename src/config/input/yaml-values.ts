/**
 * Turns parsed YAML nodes into plain values. The library's own conversion knows neither line nor key, so it cannot
 * tell a password from a misread one, and it does not bound what aliases expand to.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  type Alias,
  isAlias,
  isMap,
  isNode,
  isScalar,
  type Node,
  type Scalar,
  type YAMLMap,
} from 'yaml';
import { isObject } from '../../base/objects.ts';
import {
  isTooDeep,
  MAX_BYTES,
  MAX_DEPTH,
  TOO_DEEP,
  TOO_LARGE,
} from '../../core/model/input-limits.ts';
import { isSecretPath, mayHoldSecret, pathText } from '../errors.ts';

type Path = readonly (string | number)[];

export interface Reporter {
  readonly fail: (offset: number, text: string) => never;
  readonly warn: (offset: number, text: string) => void;
}

const STANDARD_TAG =
  /^(?:!|tag:yaml\.org,2002:(?:str|int|float|bool|null|map|seq|set|merge|timestamp))$/;
/** Keys beside passwords whose exact spelling matters. */
const NAMES: readonly unknown[] = ['scope', 'namespace', 'name', 'username', 'replicatefrom'];
export const QUOTE_IT = 'if the value is text, put it in quotes';
export const UNKNOWN_TAG = `a value that begins with ! is read as a YAML tag, and this tag is unknown; ${QUOTE_IT}`;

export class YamlValues {
  readonly #reporter: Reporter;
  /** Undefined while the anchored value is still being read. */
  readonly #anchors = new Map<string, unknown>();
  #aliasBytes = 0;

  constructor(reporter: Reporter) {
    this.#reporter = reporter;
  }

  read(node: unknown, path: Path): unknown {
    if (!isNode(node)) return null;
    if (isAlias(node)) return this.#alias(node, path);
    if (node.tag !== undefined && !STANDARD_TAG.test(node.tag)) this.#fail(node, UNKNOWN_TAG);
    if (!isScalar(node) && path.length >= MAX_DEPTH) this.#fail(node, TOO_DEEP);
    if (node.anchor !== undefined) this.#anchors.set(node.anchor, undefined);
    let value: unknown;
    if (isScalar(node)) value = this.#scalar(node, path);
    else if (isMap(node)) value = this.#map(node, path);
    else value = node.items.map((item, index) => this.read(item, [...path, index]));
    if (node.anchor !== undefined) this.#anchors.set(node.anchor, value);
    return value;
  }

  #alias(node: Alias, path: Path): unknown {
    if (!this.#anchors.has(node.source)) {
      const alias = mayHoldSecret(path) ? 'a value that begins with *' : `*${node.source}`;
      this.#fail(node, `${alias} is read as an alias, and no such anchor precedes it; ${QUOTE_IT}`);
    }
    const value = this.#anchors.get(node.source);
    if (value === undefined) this.#fail(node, `an alias refers to itself, and so is ${TOO_DEEP}`);
    if (isTooDeep(value, MAX_DEPTH - path.length)) this.#fail(node, TOO_DEEP);
    this.#aliasBytes += JSON.stringify(value).length;
    if (this.#aliasBytes > MAX_BYTES) this.#fail(node, `aliases make the document ${TOO_LARGE}`);
    return value;
  }

  #scalar(node: Scalar, path: Path): unknown {
    const value = exact(node.value);
    const warn = (text: string): void => this.#warn(node, `${pathText(path)} ${text}`);
    if (typeof value === 'string' && value.includes('\ufffd'))
      warn('contains bytes that are not UTF-8; save the file as UTF-8');
    const secret = isSecretPath(path.slice(-1));
    if (!secret && !NAMES.includes(path.at(-1))) return value;
    if (['bigint', 'number'].includes(typeof node.value) && String(value) !== node.source)
      warn(`is read as a number, which changes its spelling; ${QUOTE_IT}`);
    if (!secret) return value;
    if (value === '' && node.type?.startsWith('QUOTE') !== true)
      this.#fail(
        node,
        `${pathText(path)} would be empty, because !, | and > are YAML syntax; ${QUOTE_IT}`,
      );
    if (value === null && (node.anchor !== undefined || /^\S/.test(node.comment ?? '')))
      warn(`has no value, because & begins an anchor and # a comment; ${QUOTE_IT}`);
    return value;
  }

  #map(node: YAMLMap, path: Path): Record<string, unknown> {
    const merged: [string, unknown][][] = [];
    const own = new Map<string, unknown>();
    let previous = '';
    for (const pair of node.items) {
      const at = isNode(pair.key) ? pair.key : node;
      if (isScalar(at) && typeof at.value === 'symbol') {
        merged.push(this.#merged(at, this.read(pair.value, path)));
        continue;
      }
      const key = this.#key(pair.key, at);
      const value = this.read(pair.value, [...path, key]);
      if (pair.value === null && isSecretPath([previous, key]))
        this.#warn(
          at,
          `${pathText(path)} has an entry without a value; put a space after each colon, and quote a password that contains a comma`,
        );
      if (own.has(key)) this.#repeated(at, [...path, key], isDeepStrictEqual(own.get(key), value));
      own.set(key, value);
      previous = key;
    }
    return Object.fromEntries([...merged.flat(), ...own]);
  }

  /** Keys keep their spelling: `on` and `0640` are not converted. */
  #key(key: unknown, at: Node): string {
    const value = this.read(key, []);
    if (isScalar(key)) return key.source ?? String(value);
    if (typeof value !== 'object') return String(value);
    return this.#fail(
      at,
      `a map or a list is used as a key, as in a {{ template }} that was not filled in; ${QUOTE_IT}`,
    );
  }

  #repeated(at: Node, path: Path, same: boolean): void {
    if (same)
      this.#warn(at, `duplicate key: ${pathText(path)} is set twice to the same value; remove one`);
    else
      this.#fail(
        at,
        `keys must be unique, but ${pathText(path)} is set to two different values; remove one`,
      );
  }

  /** The entries of `<<`; of several maps the first one wins. */
  #merged(at: Node, value: unknown): [string, unknown][] {
    const maps: readonly unknown[] = Array.isArray(value) ? value : [value];
    if (!maps.every(isObject)) this.#fail(at, 'a merge (<<) takes a map or a list of maps');
    return maps.toReversed().flatMap((map) => Object.entries(map));
  }

  #fail(node: Node, text: string): never {
    return this.#reporter.fail(node.range?.[0] ?? 0, text);
  }

  #warn(node: Node, text: string): void {
    this.#reporter.warn(node.range?.[0] ?? 0, text);
  }
}

/** BigInt to number where that is exact, to text elsewhere. */
function exact(value: unknown): unknown {
  if (typeof value !== 'bigint') return value;
  return Number.isSafeInteger(Number(value)) ? Number(value) : value.toString();
}
