/** What a machine tells `tenurectl recover` about itself. */

import { readFile } from 'node:fs/promises';
import * as z from 'zod';
import { messageOf } from '../../base/errors.ts';
import { readControlHeader } from '../../postgres/wal/controlfile.ts';
import { findWalEnd } from '../../postgres/wal/wal-end.ts';
import { diskProblem } from '../etcd/disk.ts';
import { machineRequest, noBody } from '../protocol.ts';
import { applicantSchema } from '../registry.ts';
import { addressSchema, type Machine } from '../settings.ts';
import { hasAddress } from '../system/own-address.ts';
import { holdSchema, readHold } from './hold.ts';
import { keptKeysSchema, readKeptKeys } from './kept-keys.ts';
import { daemonConfig, instanceOf } from './local-server.ts';
import { openWal } from './local-wal.ts';

/** New addresses, by the machine's name. */
export const movesSchema = z.array(z.object({ name: z.string(), address: addressSchema }));
export type Moves = z.infer<typeof movesSchema>;

const dataSchema = z.object({ system: z.string(), timeline: z.number(), lsn: z.number() });
export type Data = z.infer<typeof dataSchema>;

export const reportSchema = z.object({
  /** `address` is the one that the machine is to have. */
  ...applicantSchema.shape,
  former: addressSchema,
  hasAddress: z.boolean(),
  peers: z.array(addressSchema),
  recoveredAt: z.number(),
  hold: holdSchema.nullable(),
  keys: keptKeysSchema.nullable(),
  /** Why its etcd member's data cannot be seen. */
  diskProblem: z.string().nullable(),
  isPrimary: z.boolean(),
  /** Where the machine's WAL ends or, as text, why it has no usable data. */
  data: z.union([dataSchema, z.string()]),
});
export type SurvivorReport = z.infer<typeof reportSchema>;

export async function runsPrimary({ layout, witness }: Machine): Promise<boolean> {
  if (witness) return false;
  const config = daemonConfig(layout);
  if (instanceOf(config).processes(null).length === 0) return false;
  const control = await readControlHeader(config.postgresql.data_dir).catch(() => null);
  return control?.state === 'in production' || control?.state === 'shutting down';
}

async function readData({ layout }: Machine): Promise<Data> {
  const wal = await openWal(daemonConfig(layout));
  return { system: wal.control.systemIdentifier, ...(await findWalEnd(wal)) };
}

export async function ownReport(machine: Machine, moves: Moves): Promise<SurvivorReport> {
  const { layout, name, witness, peers } = machine;
  const address = moves.find((one) => one.name === name)?.address ?? machine.address;
  return {
    name,
    address,
    witness,
    peers,
    request: await readFile(layout.request, 'utf8'),
    former: machine.address,
    hasAddress: await hasAddress(machine, address),
    recoveredAt: machine.cluster.recovered_at ?? 0,
    hold: await readHold(layout),
    keys: await readKeptKeys(machine),
    diskProblem: diskProblem(layout),
    isPrimary: await runsPrimary(machine),
    data: witness ? 'it is a witness' : await readData(machine).catch(messageOf),
  };
}

const ANSWER_MS = 30_000;
export const RECOVERY_REPORT = machineRequest(
  '/recovery/report',
  movesSchema,
  reportSchema,
  ANSWER_MS,
);
export const HOLD = machineRequest('/recovery/hold', holdSchema, reportSchema, ANSWER_MS);
export const RELEASE_HOLD = machineRequest(
  '/recovery/release',
  z.object({ time: z.number() }),
  noBody,
  ANSWER_MS,
);
