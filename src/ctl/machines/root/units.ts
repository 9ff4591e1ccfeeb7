/** Root's work on the systemd units. Nothing here reads a file of postgres. */
import { mkdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { exists, readIfThere, writeAtomically, writeIfChanged } from '../../../base/files.ts';
import type { Layout } from '../../../machines/layout.ts';
import { withLauncher } from '../../../machines/migrations/pgbouncer-unit.ts';
import { JOURNAL_UNITS } from '../../../machines/system/journal.ts';
import { output } from '../../../machines/system/programs.ts';
import { servicesOf } from '../../../machines/system/services.ts';

const PGBOUNCER = 'tenure-pgbouncer';

const allServices = (layout: Layout) =>
  servicesOf({ layout, witness: false, cluster: { own_etcd: true } });

export const stateOf = async (
  unit: string,
  property: 'UnitFileState' | 'LoadState' | 'User' | 'MainPID',
): Promise<string> => (await output('systemctl', 'show', '--value', '-p', property, unit)).trim();

export async function updatePgBouncerUnit(layout: Layout): Promise<void> {
  const path = join(layout.units, `${PGBOUNCER}.service`);
  const text = await readIfThere(path);
  if (text !== null) await writeIfChanged(path, withLauncher(text, layout), 0o644);
}

export async function writeUnlessThere(path: string, text: string): Promise<void> {
  await mkdir(dirname(path), { recursive: true });
  if (!(await exists(path))) await writeAtomically(path, text, 0o644);
}

export async function writeJournalUnits(layout: Layout): Promise<void> {
  for (const [path, text] of Object.entries(JOURNAL_UNITS))
    await writeUnlessThere(join(layout.units, path), text);
}

/** After an upgrade of Tenure. It stops nothing that serves clients. @returns false if the machine is not in service */
export async function updateServices(layout: Layout): Promise<boolean> {
  if ((await stateOf('tenure-machine', 'UnitFileState')) !== 'enabled') return false;
  const isDatabase = (await stateOf('tenure@main', 'UnitFileState')) === 'enabled';
  const [name = '', text = ''] =
    allServices(layout).find(({ unit }) => unit === PGBOUNCER)?.file ?? [];
  const isNew = isDatabase && !(await exists(join(layout.units, name)));
  if (isNew) await writeAtomically(join(layout.units, name), text, 0o644);
  await updatePgBouncerUnit(layout);
  await writeJournalUnits(layout);
  await output('systemctl', 'daemon-reload');
  if (isNew || (await stateOf(PGBOUNCER, 'UnitFileState')) === 'enabled')
    await output('systemctl', 'enable', '--now', PGBOUNCER);
  await output('systemctl', 'try-restart', 'tenure-machine');
  return true;
}

/** The caller waits, because a shutdown checkpoint has no limit. */
export async function disableServices(layout: Layout): Promise<void> {
  const units: string[] = [];
  for (const { unit } of allServices(layout))
    if ((await stateOf(unit, 'LoadState')) === 'loaded') units.push(unit);
  if (units.length === 0) return;
  await output('systemctl', 'disable', ...units);
  // Each unit is a job of its own, and waits only for jobs that exist. The daemon needs etcd to archive its last WAL.
  const isDaemon = (unit: string): number => Number(unit === 'tenure@main');
  await output(
    'systemctl',
    'stop',
    '--no-block',
    ...units.sort((a, b) => isDaemon(b) - isDaemon(a)),
  );
}

/** @param folder holds the data directory; null: it is in the usual place */
export async function writeDataDropIn(layout: Layout, folder: string | null): Promise<void> {
  const path = join(layout.units, 'tenure@main.service.d/data-dir.conf');
  if (folder === null) return await rm(path, { force: true });
  const text = `# Written for --data-dir. Without its disk, the daemon would clone into the empty mount point.
[Unit]
RequiresMountsFor=${folder}

[Service]
# For hardened.conf.
ReadWritePaths=${folder}
`;
  await mkdir(dirname(path), { recursive: true });
  await writeAtomically(path, text, 0o644);
}
