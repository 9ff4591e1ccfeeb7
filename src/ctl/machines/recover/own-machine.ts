/** What `recover` and `member set-address` do first on their own machine. */
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { signalProcess } from '../../../base/proc.ts';
import { type Hold, takeHold } from '../../../machines/recovery/hold.ts';
import { sha256 } from '../../../machines/registry.ts';
import type { Machine } from '../../../machines/settings.ts';
import { commandProcesses } from '../../../machines/system/processes.ts';

/** An abstract socket ends with its process, so a killed command leaves no lock. Other users cannot guess its name. */
export async function lockMachine({ layout, name }: Machine): Promise<void> {
  const path = `\0tenure-${sha256(`${layout.root} ${await readFile(layout.request, 'utf8')}`)}`;
  await once(createServer().unref().listen(path), 'listening').catch((cause: unknown) => {
    throw new Error(`another tenurectl recover or member set-address is running on ${name}`, {
      cause,
    });
  });
}

/** Also restarts tenure-machine, which may be of a release that knows no hold. */
export async function holdOwnMachine(machine: Machine, hold: Hold): Promise<void> {
  await takeHold(machine, hold);
  for (const found of commandProcesses(machine.layout, 'serve-machine'))
    signalProcess(found, 'SIGKILL');
}
