/** How invalidated slots are observed, and that a new slot works (field D58). */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Node, PostgresLab, primary, settings, until } from '../lab.ts';

const lab = new PostgresLab();
let a: Node;
beforeAll(async () => {
  a = await primary(lab, 'a');
});
afterAll(async () => await lab.close());

test.for([
  { setting: 'max_slot_wal_keep_size', value: '1MB', from: 13, position: null },
  // The slot still shows its position.
  {
    setting: 'idle_replication_slot_timeout',
    value: '1s',
    from: 18,
    position: expect.any(Number) as number,
  },
])('a slot that $setting has invalidated', async ({ setting, value, from, position }, { skip }) => {
  const slot = async () => {
    const { sql } = await a.postgres.observe({ searchWalEnd: false });
    return sql.known ? sql.value.slots[0] : undefined;
  };
  const [version] = await lab.ask(a, 'SHOW server_version_num');
  skip(Number(version?.server_version_num) < from * 10_000, `before PostgreSQL ${from}`);
  await a.postgres.configure(settings({ parameters: { [setting]: value, wal_keep_size: '16MB' } }));
  await a.postgres.slots({ create: ['x'], drop: [], advance: {} });
  await until('it is let go', async () => {
    await lab.ask(a, 'SELECT pg_switch_wal() FROM txid_current()');
    await lab.ask(a, 'CHECKPOINT');
    return (await slot())?.lost === true;
  });
  expect(await slot()).toMatchObject({ name: 'x', active: false, restartLsn: position });
  const { sql } = await a.postgres.observe({ searchWalEnd: false });
  const here = sql.known ? (sql.value.currentLsn ?? 0) : 0;
  if (position !== null)
    await expect(a.postgres.slots({ create: [], drop: [], advance: { x: here } })).rejects.toThrow(
      'advancing slot x',
    );
  await a.postgres.slots({ create: [], drop: [], renew: ['x'], advance: {} });
  expect(await slot()).toEqual({
    name: 'x',
    type: 'physical',
    active: false,
    restartLsn: expect.any(Number) as number,
  });
});
