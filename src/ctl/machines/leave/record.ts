/** left.json: lets an interrupted `leave` continue, and tells a later `init` or `join` which data it may set aside. */
import * as z from 'zod';
import { writeAtomically } from '../../../base/files.ts';
import { MOVE_AWAY, readJson } from '../../../base/json-file.ts';
import type { Layout } from '../../../machines/layout.ts';

const recordSchema = z.object({
  name: z.string(),
  scope: z.string(),
  /** `last`: no other database machine is left. `listed`: the cluster was not told. */
  standing: z.enum(['removed', 'last', 'listed']),
  /** The machine lacked its address. */
  mayBeCopy: z.boolean().optional(),
  ownEtcd: z.boolean(),
  /** The name or suffix of everything that is set aside. */
  aside: z.string(),
  /** Absent on a witness. */
  server: z
    .object({
      dataDir: z.string(),
      configDir: z.string(),
      stateDir: z.string(),
      binDir: z.string(),
    })
    .optional(),
  finished: z.boolean(),
});

export type LeaveRecord = z.infer<typeof recordSchema>;
export type Server = NonNullable<LeaveRecord['server']>;

export async function readLeaveRecord({ left }: Layout): Promise<LeaveRecord | null> {
  return await readJson(left, recordSchema, MOVE_AWAY);
}

export async function writeLeaveRecord({ left }: Layout, record: LeaveRecord): Promise<void> {
  await writeAtomically(left, `${JSON.stringify(record, null, 2)}\n`, 0o600);
}
