/** Decodes a key whose record outlives its procedure. Every HA cycle reads it, so the last result is kept. */
import { parseJson } from '../../core/model/input-limits.ts';
import type { KeyValue } from '../keyvalue.ts';
import type { Report } from './problems.ts';

type Decoder<T> = (
  kv: KeyValue | undefined,
  report: Report,
) => (T & { readonly modRevision: number }) | undefined;

export function recordDecoder<T>(
  parse: (value: unknown) => T | null,
  expected: string,
): Decoder<T> {
  let last: { readonly value: string; readonly record: T | null } | undefined;
  return (kv, report) => {
    if (kv === undefined) return undefined;
    const { value, modRevision } = kv;
    if (last?.value !== value) last = { value, record: parse(parseJson(value)) };
    if (last.record !== null) return { ...last.record, modRevision };
    report(value, expected);
    return undefined;
  };
}
