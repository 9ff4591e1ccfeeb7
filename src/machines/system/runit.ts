/** What takes the place of systemd and root in a container. deploy/containers/machine.sh reads these files at each start. */
import { join } from 'node:path';
import { MACHINE_FOLDER, SERVICE_FOLDER } from '../../base/container.ts';
import { makePrivateFolder, syncFolder, writeAtomically } from '../../base/files.ts';
import type { Machine } from '../settings.ts';
import { output } from './programs.ts';
import { servicesOf } from './services.ts';

export async function createMachineFolders(): Promise<void> {
  for (const name of ['etc', 'lib']) await makePrivateFolder(join(MACHINE_FOLDER, name));
  for (const name of ['.', '..']) await syncFolder(join(MACHINE_FOLDER, name));
}

/** `leave` sets the list aside, which disables the services. */
export async function enableServices(machine: Machine): Promise<void> {
  const units = servicesOf(machine).map(({ unit }) => unit);
  await writeAtomically(join(machine.layout.lib, 'services'), `${units.join('\n')}\n`, 0o600);
  await output('sv', 'up', ...units.map((unit) => join(SERVICE_FOLDER, unit)));
}

/** From now on, the container ignores the `init` or `join` in its command line. */
export async function recordSetup({ name, scope }: Machine): Promise<void> {
  await writeAtomically(join(MACHINE_FOLDER, 'set-up'), `${name} of cluster ${scope}\n`, 0o600);
}
