/** Types the runbook for deleted data on a primary and a delayed standby. The tests build on each other. */
import { readFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { match, type Step, stepsUnder } from '../e2e/containers/transcript.ts';
import { binDir } from '../support/lab/binaries.ts';
import { CHECKOUT, Lab, waitFor } from '../support/lab/index.ts';
import { run } from '../support/lab/run.ts';
import { INIT, PORTS, siteIn, type TestMachine, tokenIn } from './site.ts';

const PAGE = readFileSync(join(CHECKOUT, 'docs/incidents/data-deleted.md'), 'utf8');
const DELAY = '8s';
const SOON = { timeout: 60_000, interval: 250 };
const COUNT = 'SELECT count(*) FROM orders';

describe('the runbook for deleted data', { timeout: 120_000 }, () => {
  let lab: Lab;
  let db1: TestMachine;
  let db4: TestMachine;

  /** The test's user owns everything, and each machine has its own folder, address and ports. */
  function shell(machine: TestMachine, line: string): Promise<string> {
    const local = `psql -X -h ${machine.layout.sockets} -p ${PORTS.postgres}`;
    const command = line
      .replace('sudo -iu postgres psql', local)
      .replace('sudo awk', 'awk')
      .replace('/etc/tenure', machine.layout.etc)
      .replace('-h 10.0.0.12 -p 5000', `-X -h ${db1.address} -p ${PORTS.primary}`)
      .replace('-U postgres', `-U ${userInfo().username}`);
    const settings = `export PATH=${binDir()}:$PATH PGDATABASE=postgres PGTZ=UTC`;
    return run(['sh', '-ec', `${settings}; cd ${machine.layout.root}; ${command}`]);
  }

  const inShop = async (machine: TestMachine, sql: string): Promise<string> =>
    (await shell(machine, `sudo -iu postgres psql shop -Atqc "${sql}"`)).trim();

  /** The delayed standby has the exported file, so all commands run there. */
  async function type(steps: readonly Step[]): Promise<void> {
    expect(steps).not.toEqual([]);
    for (const step of steps) {
      const output = await shell(db4, step.command);
      expect(match(step, output), output).toBeDefined();
    }
  }

  beforeAll(async () => {
    lab = Lab.open();
    const machine = siteIn(lab);
    [db1, db4] = [machine('db1'), machine('db4')];
    const token = tokenIn(await db1.setUp(...INIT));
    await db1.values('CREATE DATABASE shop');
    await inShop(
      db1,
      `CREATE TABLE orders (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, item text);
       INSERT INTO orders (item) SELECT 'early' FROM generate_series(1, 100)`,
    );
    await db4.join(db1, token, '--read-only', '--delay', DELAY);
    // A standby knows the time of its data only once it has replayed a commit.
    await inShop(db1, "INSERT INTO orders (item) VALUES ('replayed')");
    await waitFor(
      'that commit on db4',
      SOON.timeout,
      async () => (await inShop(db4, COUNT)) === '101',
    );
  }, 240_000);
  afterAll(() => lab.close());

  it('pauses the standby, which keeps the rows beyond its delay', async () => {
    await inShop(db1, 'DELETE FROM orders WHERE id > 10');
    await type(stepsUnder(PAGE, 'Stop a delayed standby'));
    // The replay reports the pause only when the delay of the DELETE has run out.
    await expect
      .poll(() => inShop(db4, 'SELECT pg_get_wal_replay_pause_state()'), SOON)
      .toBe('paused');
    expect(await inShop(db4, COUNT)).toBe('101');
  });

  it('copies the deleted rows back, and keeps the later commits', async () => {
    await inShop(db1, "UPDATE orders SET item = 'later' WHERE id = 1");
    await inShop(db1, "INSERT INTO orders (item) VALUES ('later')");
    await type(stepsUnder(PAGE, 'Copy the rows back'));
    const items = await inShop(db1, 'SELECT item, count(*) FROM orders GROUP BY 1 ORDER BY 1');
    expect(items.split('\n')).toEqual(['early|99', 'later|2', 'replayed|1']);
    expect(await inShop(db4, COUNT)).toBe('101');
  });

  it('lets the standby go on', async () => {
    await type(stepsUnder(PAGE, 'The way back').filter(({ machine }) => machine === 'db4'));
    await expect.poll(() => inShop(db4, COUNT), SOON).toBe('102');
  });

  it('is right that the lock of a DROP on a quiet cluster is not delayed', async () => {
    await inShop(db1, 'DROP TABLE orders');
    const read = () => inShop(db4, `SET lock_timeout = 200; ${COUNT}`).catch(String);
    await expect.poll(read, SOON).toContain('lock timeout');
  });
});
