/** What a machine keeps about its former daemon, and the files that say which daemon may run. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';
import { clock } from '../../base/clock.ts';
import { MOVE_AWAY, readJson } from '../../base/json-file.ts';
import { adoptionFolder, type Layout } from '../layout.ts';

const POLL_MS = 100;

/** They are no part of the layout, because `leave` must not let the former daemon start again. */
export function adoptionFiles(layout: Layout) {
  const folder = adoptionFolder(layout);
  return {
    folder,
    record: join(folder, 'former.json'),
    /** Keeps the former daemon's unit from starting. At least one of these two files exists at all times. */
    formerOff: join(folder, 'former.off'),
    /** Keeps tenure@main waiting. */
    newOff: join(folder, 'new.off'),
    /** A write to it makes systemd start the former daemon. */
    startFormer: join(folder, 'start-former'),
    /** Makes systemd remove the units that only the way back needs. */
    finished: join(folder, 'finished'),
    /** The place of a hand-written main.yml while the adoption is open. */
    movedFile: join(layout.etc, 'former.yml'),
  };
}

const formerSchema = z.object({
  product: z.enum(['Patroni', 'Tenure']),
  unit: z.string(),
  /** Absent: the configuration is in the environment. */
  file: z.string().optional(),
  environment: z.record(z.string(), z.string()),
  /** patronictl or tenurectl, which reach the store without a daemon. */
  ctl: z.string(),
});

const recordSchema = formerSchema.extend({
  /** Of the settings from which main.yml was made. Empty until it is written. */
  digest: z.string(),
  /** The texts of pg_hba.conf and pg_ident.conf, by path. */
  rules: z.record(z.string(), z.string()),
  /** The operator's entries in Tenure's directories, which a rollback leaves in place. */
  ownPaths: z.array(z.string()),
  /** A rollback has stopped the services and set their files aside. */
  dismantled: z.boolean().optional(),
});

export type Former = z.infer<typeof formerSchema>;
export type FormerRecord = z.infer<typeof recordSchema>;

/** Null: no adoption is open on this machine. */
export async function readFormerRecord(layout: Layout): Promise<FormerRecord | null> {
  return await readJson(adoptionFiles(layout).record, recordSchema, MOVE_AWAY);
}

export function formerManages(layout: Layout): boolean {
  return existsSync(adoptionFiles(layout).newOff);
}

export async function waitForSwitch(layout: Layout, log: (line: string) => void): Promise<void> {
  if (formerManages(layout))
    log('the former daemon manages PostgreSQL; waiting for the adoption (tenurectl adopt)');
  while (formerManages(layout)) await clock.wait(POLL_MS);
}
