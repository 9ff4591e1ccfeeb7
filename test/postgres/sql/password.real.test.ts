/** The daemon can log in whether the superuser's password changes first in the configuration or in the server. */
import { afterAll, expect, test } from 'vitest';
import { takeInventory } from '../../../src/postgres/probe/inventory.ts';
import { guarantee } from '../../support/lab/failures.ts';
import { never, noProgress, PostgresLab, primary, settings } from '../lab.ts';

const lab = new PostgresLab();
afterAll(async () => await lab.close());

const FORMER = { username: 'postgres', password: 'super secret' };
const NEW = { username: 'postgres', password: 'another secret' };

test('a new password that comes into the file first is used once the server knows it', async () => {
  const a = await primary(lab, 'a');
  const { postgres, options } = a;
  const { replication } = options;
  await postgres.configure(settings({ pgHba: ['host all all 127.0.0.1/32 scram-sha-256'] }));
  const stop = () => postgres.stop('fast', { becomeStandby: false, timeoutMs: 20_000 });
  const start = () =>
    guarantee('no recovery', () => postgres.start('primary', null, 20_000, noProgress, never));
  const look = async () => (await postgres.observe({ searchWalEnd: false })).sql;
  expect(await look()).toMatchObject({ known: true });

  const changed = postgres.changeUsers({ superuser: NEW, replication });
  await expect(changed).rejects.toThrow('password authentication failed');
  await postgres.checkpoint(20_000);
  await lab.ask(a, `ALTER ROLE postgres PASSWORD '${NEW.password}'`);
  await Promise.all([postgres.checkpoint(20_000), postgres.checkpoint(20_000)]);
  await stop();
  await start();
  expect(await look()).toMatchObject({ known: true });

  // The password was read while the server could not be asked, and the server does not know it yet.
  await stop();
  await postgres.changeUsers({ superuser: FORMER, replication });
  await start();
  expect(await look()).toMatchObject({ known: true });
});

test('a missing or empty password is reported with the name of its user', async () => {
  const { postgres, options, port } = await primary(lab, 'b');
  await postgres.configure(settings({ pgHba: ['host all all 127.0.0.1/32 scram-sha-256'] }));
  const { replication, clock } = options;
  const message = 'no password is configured for user "postgres"';
  await expect
    .poll(() => takeInventory(clock, `host=127.0.0.1 port=${port}`).catch(String), {
      timeout: 20_000,
    })
    .toContain(message);
  for (const superuser of [{ username: 'postgres' }, { username: 'postgres', password: '' }])
    await expect(postgres.changeUsers({ superuser, replication })).rejects.toThrow(message);
});
