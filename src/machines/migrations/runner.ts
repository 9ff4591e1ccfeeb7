/**
 * Brings the files of an earlier release up to date. CONTRIBUTING.md says how to add a migration.
 *
 * Each migration changes a file by one atomic write, and sees from that file whether it is due. A run that is interrupted
 * therefore continues with the next one. A migration that has changed its file is recorded and does not run again, so an
 * operator may undo the change, unless it is marked with `repeats`. haproxy.cfg holds the number of its last migration
 * itself: an operator who returns to the former release puts the former file back, and the next update must migrate it again.
 */
import { readFile } from 'node:fs/promises';
import * as z from 'zod';
import { clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { writeIfChanged } from '../../base/files.ts';
import { readJson, writeJson } from '../../base/json-file.ts';
import type { Duty, DutyContext } from '../duty.ts';
import { editHaproxyFile } from '../haproxy/edit.ts';
import type { Layout } from '../layout.ts';
import type { Machine } from '../settings.ts';
import { conflictIn, dueRules, withPresentRules } from './haproxy-rules.ts';
import { SETTINGS_MIGRATIONS } from './settings.ts';

/** When each migration was applied, by its number. */
const recordSchema = z.record(z.string(), z.string());

const readRecord = async (layout: Layout): Promise<Record<string, string>> =>
  (await readJson(layout.migrations, recordSchema, 'ignore')) ?? {};

async function record(layout: Layout, numbers: readonly number[]): Promise<void> {
  const applied = numbers.map((number) => [number, clock.wall().toISOString()]);
  await writeJson(layout.migrations, {
    ...(await readRecord(layout)),
    ...Object.fromEntries(applied),
  });
}

export function migrationsDuty({ cluster, log, requestReload }: DutyContext): Duty {
  const migrateSettings = async (machine: Machine): Promise<void> => {
    const applied = await readRecord(machine.layout);
    for (const { number, result, apply, repeats } of SETTINGS_MIGRATIONS) {
      if ((number in applied && !repeats) || !(await apply(machine))) continue;
      requestReload();
      log(`applied migration ${number}, so that ${result}`);
      await record(machine.layout, [number]);
    }
  };
  return {
    name: "migrate this machine's files",
    async follow(): Promise<void> {
      const { machine } = cluster();
      try {
        await migrateSettings(machine);
      } finally {
        // A mistake in another file must not keep HAProxy from its rules.
        await migrateHaproxy(machine, log);
      }
    },
  };
}

/** The text of haproxy.cfg whose update failed last, for example because HAProxy rejected the result. */
let failed: { readonly text: string; readonly why: string } | null = null;

/** Null: haproxy.cfg has the present rules, or is about to get them. Only for use in tenure-machine. */
export async function whyNotUpdated(machine: Machine): Promise<string | null> {
  const text = await readFile(machine.layout.haproxy, 'utf8');
  return failed?.text === text ? failed.why : conflictIn(machine, text);
}

/** The reload is left to a rolling restart, because it leaves the open sessions without health checks. */
async function migrateHaproxy(machine: Machine, log: DutyContext['log']): Promise<void> {
  const { layout, witness } = machine;
  if (witness) return;
  const file = layout.haproxy;
  const text = await readFile(file, 'utf8');
  const due = dueRules(text);
  if (due.length === 0) return;
  const why = conflictIn(machine, text);
  if (why !== null) {
    if (why !== failed?.why)
      log(`${file} cannot be updated to this release's rules, because ${why}; undo that edit`);
    failed = { text, why };
    return;
  }
  await writeIfChanged(`${file}.before-update`, text, 0o600);
  try {
    await editHaproxyFile(layout, (present) => withPresentRules(machine, present));
  } catch (error) {
    failed = { text, why: messageOf(error) };
    throw error;
  }
  log(`updated the rules in ${file}; tenurectl restart --rolling --pending loads them`);
  await record(
    layout,
    due.map(({ number }) => number),
  );
}
