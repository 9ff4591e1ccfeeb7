import { X509Certificate } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it, vi } from 'vitest';
import { clock } from '../../../src/base/clock.ts';
import { certificateDates, lifetimeMs } from '../../../src/base/net/certificates.ts';
import { layoutOf } from '../../../src/machines/layout.ts';
import {
  createAuthority,
  ensureRequest,
  isRenewalDue,
  issue,
  witnessOf,
} from '../../../src/machines/tls/certificates.ts';

const DAY_SECONDS = 86_400;
const ADDRESS = '127.0.0.3';
const folder = mkdtempSync(join(tmpdir(), 'certificates-'));
afterAll(() => rmSync(folder, { recursive: true }));

async function cluster(name: string) {
  const layout = layoutOf(join(folder, name));
  for (const path of [layout.tls, layout.lib]) mkdirSync(path, { recursive: true });
  await createAuthority(layout, name);
  const request = await ensureRequest(layout);
  return { layout, request, subject: { name: 'w', address: ADDRESS, witness: true, request } };
}

it('issues certificates that are valid now, although the clock is ahead', async () => {
  const wall = vi
    .spyOn(clock, 'wall')
    .mockReturnValue(new Date(Date.now() + 400 * DAY_SECONDS * 1000));
  const { layout, subject } = await cluster('clock');
  const certificate = await issue(layout, subject, DAY_SECONDS).finally(() => wall.mockRestore());
  for (const pem of [certificate, readFileSync(layout.caCert)])
    expect(new X509Certificate(pem).validFromDate.getTime()).toBeLessThan(Date.now());
  expect(isRenewalDue(certificate, DAY_SECONDS, new Date())).toBe(false);
});

it('renews a certificate halfway through its life, which its dates show', async () => {
  const { layout, subject } = await cluster('life');
  const certificate = await issue(layout, subject, DAY_SECONDS);
  const isDueAfter = (hours: number): boolean =>
    isRenewalDue(certificate, DAY_SECONDS, new Date(Date.now() + hours * 3_600_000));
  expect([-100, 11, 13].map(isDueAfter)).toEqual([false, false, true]);
  expect(lifetimeMs(certificateDates('', Buffer.from(certificate), 'own'))).toBe(
    DAY_SECONDS * 1000,
  );
});

it('recognizes a witness only by its own key, CA and listed address', async () => {
  const [{ layout, request, subject }, other] = [await cluster('own'), await cluster('other')];
  const expired = await issue(layout, subject, -60);
  const database = await issue(layout, { ...subject, witness: false }, 60);
  expect(await witnessOf(layout, expired, request, [ADDRESS])).toEqual(subject);
  expect(await witnessOf(layout, expired, request, ['127.0.0.4'])).toBeNull();
  expect(await witnessOf(layout, expired, other.request, [ADDRESS])).toBeNull();
  expect(await witnessOf(other.layout, expired, request, [ADDRESS])).toBeNull();
  expect(await witnessOf(layout, database, request, [ADDRESS])).toBeNull();
});
