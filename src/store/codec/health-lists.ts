/** The formats of `tenure/expected` and `tenure/silences`. */
import { z } from 'zod';
import { type HealthLists, MAX_SILENCE_TEXT, MAX_SILENCES } from '../../core/model/health-lists.ts';
import type { ClusterView } from '../../core/model/model.ts';
import type { KeyValue } from '../keyvalue.ts';
import type { Keys } from './keys.ts';
import { decodeRemoved } from './machine-keys.ts';
import type { Report } from './problems.ts';
import { recordDecoder } from './record-key.ts';

/** Null: the value is invalid. */
export const LIST_PARSERS: {
  readonly [List in keyof HealthLists]: (value: unknown) => HealthLists[List] | null;
} = {
  expected: (value) => {
    const [name, text] = [z.string().min(1), z.string().nullable()];
    const member = z.object({ name, host: text, port: z.number().nullable(), apiUrl: text });
    const schema = z.object({ members: z.array(member), removed: z.array(name) });
    return schema.safeParse(value).data ?? null;
  },
  silences: (value) => {
    const text = z.string().min(1).max(MAX_SILENCE_TEXT);
    const silence = z.object({
      id: text,
      member: text.optional(),
      subject: text.optional(),
      reason: text,
      until: z.iso.datetime(),
    });
    return z.object({ silences: z.array(silence).max(MAX_SILENCES) }).safeParse(value).data ?? null;
  },
};

// An invalid value counts as an empty list, so that the next write replaces it.
const decodeExpected = recordDecoder(
  (value) => LIST_PARSERS.expected(value) ?? { members: [], removed: [] },
  'the expected members',
);
const decodeSilences = recordDecoder(
  (value) => LIST_PARSERS.silences(value) ?? { silences: [] },
  'a list of silences',
);

export function decodeHealthLists(
  keys: Keys,
  at: (key: string) => [KeyValue | undefined, Report],
): Pick<ClusterView, 'expected' | 'silences' | 'removedMembers'> {
  const expected = decodeExpected(...at(keys.expected));
  const silences = decodeSilences(...at(keys.silences));
  const machines = decodeRemoved(...at(keys.removed));
  const removedMembers = [...(machines.removedMembers ?? []), ...(expected?.removed ?? [])];
  return {
    ...(expected && { expected }),
    ...(silences && { silences }),
    ...(removedMembers.length > 0 ? { removedMembers } : machines),
  };
}
