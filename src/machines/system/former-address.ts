/**
 * Keeps a copy of a machine with a hand-written configuration from taking the original's place. Such a daemon may publish
 * a translated address, which no interface has. So it waits only for an address that it has had at an earlier start.
 */
import { existsSync } from 'node:fs';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { clock } from '../../base/clock.ts';
import { makePrivateFolder, readIfThere, writeIfChanged } from '../../base/files.ts';
import { isOwnAddress } from './network.ts';

const POLL_MS = 250;

const fileIn = (stateDir: string): string => join(stateDir, 'own-address');

/** Once the daemon has started, because one that refuses to start leaves no files. Never rejects. */
export async function rememberAddress(host: string, stateDir: string): Promise<void> {
  // A name may lead to the former address of a container for a while.
  if (isIP(host) === 0 || !(await isOwnAddress(host))) return;
  await makePrivateFolder(stateDir)
    .then(() => writeIfChanged(fileIn(stateDir), host, 0o600))
    .catch(() => undefined);
}

/** Never rejects. @param host of `postgresql.connect_address` */
export async function waitForFormerAddress(
  host: string,
  stateDir: string,
  log: (line: string) => void,
): Promise<void> {
  const file = fileIn(stateDir);
  if ((await readIfThere(file).catch(() => null)) !== host) return;
  for (let waited = false; existsSync(file) && !(await isOwnAddress(host)); waited = true) {
    if (!waited)
      log(
        `waiting: this machine no longer has the address ${host} of postgresql.connect_address, so it may be a copy of the member. If it is, keep its daemon stopped. If the address has changed, correct the configuration and restart the daemon. If it is now translated to this machine, delete ${file}`,
      );
    await clock.wait(POLL_MS);
  }
}
