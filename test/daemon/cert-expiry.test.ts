/** A daemon that was started a year ago, with certificates for a year. */
import { expect, it } from 'vitest';
import { watchCertificateExpiry } from '../../src/daemon/cert-expiry.ts';
import { ManualClock } from '../store/manual-clock.ts';

const DAY_MS = 86_400_000;

it('warns once a day about expiring certificates, until it is stopped', () => {
  const clock = new ManualClock();
  const said: string[] = [];
  let found: readonly string[] = [];
  const end = watchCertificateExpiry(
    clock,
    () => found,
    (_level, text) => said.push(text),
    () => undefined,
  );
  clock.advance(DAY_MS);
  expect(said).toEqual([]);
  found = ['restapi.certfile: the certificate in own.pem expires on 2026-07-14'];
  clock.advance(DAY_MS);
  clock.advance(DAY_MS);
  expect(said).toEqual(Array(2).fill(`${found[0]}; renew the certificate and reload Tenure`));
  end();
  clock.advance(DAY_MS);
  expect(said).toHaveLength(2);
});

it('checks hourly for a renewed file, and does not warn if there was one', () => {
  const clock = new ManualClock();
  const said: string[] = [];
  let found: readonly string[] = [];
  let looks = 0;
  const end = watchCertificateExpiry(
    clock,
    () => found,
    (_level, text) => said.push(text),
    () => {
      looks += 1;
      if (looks === 3) found = [];
    },
  );
  clock.advance(DAY_MS / 2);
  expect(looks).toBe(0);
  found = ['restapi.certfile: the certificate in own.pem expires on 2026-07-14'];
  clock.advance(DAY_MS / 2);
  expect({ looks, said }).toEqual({ looks: 3, said: [] });
  end();
});
