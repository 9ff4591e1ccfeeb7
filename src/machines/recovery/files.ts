/** The files in /var/lib/tenure with which a recovery survives a crash. */
import { join } from 'node:path';
import type * as z from 'zod';
import { readIfThere, writeIfChanged } from '../../base/files.ts';
import { parseJson } from '../../core/model/input-limits.ts';
import type { Layout } from '../layout.ts';

export function recoveryFiles({ lib }: Layout) {
  return {
    hold: join(lib, 'hold.json'),
    record: join(lib, 'recovery.json'),
    notices: join(lib, 'recoveries.json'),
    keys: join(lib, 'etcd-keys.json'),
  };
}

/** Null: there is no such file. @throws Error it is invalid */
export async function readJson<T>(path: string, schema: z.ZodType<T>): Promise<T | null> {
  const text = await readIfThere(path);
  if (text === null) return null;
  const { data } = schema.safeParse(parseJson(text));
  if (data === undefined) throw new Error(`${path} is damaged; move it away`);
  return data;
}

export async function writeJson(path: string, value: object): Promise<void> {
  await writeIfChanged(path, JSON.stringify(value), 0o600);
}
