import { afterAll, expect, onTestFinished, test } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { Session } from '../../../src/postgres/sql/session.ts';
import { PostgresLab, primary } from '../lab.ts';

const lab = new PostgresLab();
afterAll(async () => await lab.close());

test('a login that is restarted after its last query does not yield the closed connection', async () => {
  const { host, port, user, password, database } = await lab.sql(await primary(lab, 'a'));
  let logins = 0;
  const session: Session = new Session({
    clock: new RealClock(),
    loginMs: () => 60_000,
    target: async () => ({ host, port, user, password, database }),
    welcome: async (client) => {
      logins += 1;
      if (logins > 1) return;
      session.restartLogin();
      await new Promise((resolve) => client.once('end', resolve));
    },
  });
  onTestFinished(() => session.close());
  expect(await session.query('SELECT 1 AS one', 60_000)).toEqual([{ one: '1' }]);
});
