import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it, vi } from 'vitest';
import {
  rememberAddress,
  waitForFormerAddress,
} from '../../../src/machines/system/former-address.ts';
import { isOwnAddress } from '../../../src/machines/system/network.ts';

vi.mock('../../../src/machines/system/network.ts');

const folder = mkdtempSync(join(tmpdir(), 'former-address-'));
afterAll(() => rmSync(folder, { recursive: true }));

/** Starts a daemon, whose machine gets the address as soon as it waits. @returns whether it has waited */
async function waits(host: string, isOwn: boolean): Promise<boolean> {
  vi.mocked(isOwnAddress).mockResolvedValue(isOwn);
  const log = vi.fn(() => void vi.mocked(isOwnAddress).mockResolvedValue(true));
  await waitForFormerAddress(host, folder, log);
  await rememberAddress(host, folder);
  return log.mock.calls.length > 0;
}

it('waits only for an address that the machine has had', async () => {
  expect(await waits('10.0.0.13', false)).toBe(false);
  expect(await waits('10.0.0.13', true)).toBe(false);
  expect(await waits('10.0.0.13', false)).toBe(true);
  expect(await waits('10.0.0.14', false)).toBe(false);
});
