/** The check of named collations on a server with more databases than one round reads. */
import { expect, it } from 'vitest';
import { Cluster, withLab } from '../support/lab/index.ts';
import { doctorOn, typeRemedies } from './doctor-on.ts';

const DATABASES = Number(process.env.TENURE_TEST_DATABASES ?? 90);
const SOON = { timeout: 90_000, interval: 1000 };

it('examines every database once, and few of them in each later round', { timeout: 400_000 }, () =>
  withLab(async (lab) => {
    const cluster = await Cluster.start(lab, {
      nodes: 1,
      haproxy: false,
      dcs: { ttl: 30, retry_timeout: 10, postgresql: { parameters: { fsync: 'off' } } },
    });
    const node = cluster.node('n1');
    for (let number = 1; number <= DATABASES; number++)
      await node.query(`CREATE DATABASE tenant${number} STRATEGY file_copy`);
    await node.query('CREATE DATABASE making TEMPLATE template0');
    const client = await node.connect({ database: 'making' });
    await client
      .query("CREATE COLLATION old (provider = icu, locale = 'en', version = '1')")
      .finally(() => client.end());
    await node.query('CREATE DATABASE zebra TEMPLATE making');
    await node.query('DROP DATABASE making WITH (FORCE)');

    const collation = async () => {
      const { findings, passed } = await doctorOn(node);
      const found = findings.filter(({ id }) => id.startsWith('collation.'));
      return { found, passed: passed.includes('collation') };
    };
    await expect.poll(collation, SOON).toMatchObject({ found: [{ subject: 'zebra.public.old' }] });

    const sessions = async () =>
      await node.query<{ count: number }>(
        "SELECT sessions::int AS count FROM pg_stat_database WHERE datname LIKE 'tenant%' ORDER BY datname",
      );
    const before = await sessions();
    const { found } = await collation();
    const visited = (await sessions()).filter(({ count }, at) => count > (before[at]?.count ?? 0));
    // The collations and the software each take 20, and one of the daemon's own rounds may come in between.
    expect(visited.length).toBeLessThanOrEqual(80);

    await typeRemedies(found);
    await expect.poll(collation, SOON).toEqual({ found: [], passed: true });
  }),
);
