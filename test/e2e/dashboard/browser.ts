import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { type Browser, chromium } from 'playwright-core';

/** Starts `TENURE_CHROMIUM`, or the `chromium` on PATH. @param home a writable folder */
export function launchChromium(home: string): Promise<Browser> {
  const onPath = (process.env.PATH ?? '')
    .split(delimiter)
    .map((folder) => join(folder, 'chromium'));
  const executablePath = process.env.TENURE_CHROMIUM ?? onPath.find(existsSync);
  if (executablePath === undefined)
    throw new Error('chromium is not on PATH; install it or set TENURE_CHROMIUM');
  return chromium.launch({
    executablePath,
    env: { ...process.env, HOME: home },
    // The resolver rule keeps Chromium's own services off the network.
    args: [
      '--disable-gpu',
      '--disable-quic',
      '--no-proxy-server',
      '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
    ],
  });
}
