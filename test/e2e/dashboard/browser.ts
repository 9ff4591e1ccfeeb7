import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { type Browser, chromium, type Page } from 'playwright-core';

/**
 * Starts `TENURE_CHROMIUM`, or the `chromium` on PATH.
 * @param home a writable folder
 * @param hosts a pattern for the only hosts that it may reach
 */
export function launchChromium(home: string, hosts = '127.*'): Promise<Browser> {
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
      `--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE ${hosts}`,
    ],
  });
}

/** Fills in the open login form. A token needs no user name. */
export async function logIn(
  page: Page,
  { username = '', password }: { username?: string; password: string },
): Promise<void> {
  await page.getByLabel('User name').fill(username);
  await page.getByLabel('Password or token').fill(password);
  await page.keyboard.press('Enter');
}
