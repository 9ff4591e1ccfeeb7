/** The reserve and unarchived WAL on a real small file system. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, it, vi } from 'vitest';
import { RealClock } from '../../src/base/clock.ts';
import { Spool } from '../../src/postgres/archive/spool.ts';
import { marked } from '../../src/postgres/archive/wal-files.ts';
import { Reserve } from '../../src/postgres/reserve/reserve.ts';
import { spaceHolders } from '../../src/postgres/space/holders.ts';
import { canMount, smallDisks } from '../machines/small-disks.ts';
import { Lab as Processes } from '../support/lab/index.ts';
import { needs } from '../support/needs.ts';
import { never, noProgress, PostgresLab, primary, settings, until } from './lab.ts';

const MB = 1024 ** 2;
const processes = Processes.open();
const lab = new PostgresLab();
afterAll(() => Promise.all([lab.close(), processes.close()]));

it(
  'releases in halves, over a restart, and takes the space back',
  needs(canMount, 'mount namespaces'),
  async () => {
    const [disk, state] = [processes.path('disk'), processes.path('state')];
    const disks = await smallDisks(processes, 512, [disk]);
    const clock = new RealClock();
    let reserve = new Reserve(clock, state, 'wal');
    /** Megabytes held and free. */
    const adjust = async (keepsLast = false, configured?: number, growsTo?: number) => {
      await reserve.adjust(disks.path(disk), configured, keepsLast, growsTo);
      return [(reserve.status?.heldBytes ?? -MB) / MB, disks.free(disk) / MB];
    };
    const early = await disks.fill(disk, 200);
    expect(await adjust(), 'no reserve without room to spare').toEqual([-1, 200]);
    rmSync(early);
    expect(await adjust()).toEqual([128, 384]);
    expect(readdirSync(disks.path(disk))).toEqual([]);
    const first = await disks.fill(disk, 0);
    expect(await adjust()).toEqual([64, 64]);
    await reserve.close();
    reserve = new Reserve(clock, state, 'wal');
    expect(await adjust()).toEqual([64, 64]);
    const second = await disks.fill(disk, 0, 'second');
    expect(await adjust(true)).toEqual([64, 0]);
    expect(await adjust()).toEqual([0, 64]);
    for (const file of [first, second]) rmSync(file);
    const third = await disks.fill(disk, 250);
    expect(await adjust(false, undefined, 0), 'told not to grow').toEqual([0, 250]);
    rmSync(third);
    expect(await adjust(false, undefined, 0), 'with room to spare').toEqual([128, 384]);
    expect(await adjust(false, 0)).toEqual([-1, 512]);
  },
);

it('counts the unarchived WAL in pg_wal and in the state directory as one holder of space', async () => {
  const { dataDir, postgres } = await primary(lab, 'holders');
  const spool = join(postgres.parts.places.stateDir, 'archive');
  mkdirSync(spool, { recursive: true });
  writeFileSync(join(spool, '000000010000000000000007'), randomBytes(MB));
  for (const segment of ['000000010000000000000008', '000000010000000000000009'])
    writeFileSync(join(dataDir, 'pg_wal/archive_status', `${segment}.ready`), '');
  const holders = await spaceHolders(postgres.parts, { mount: dataDir, usedBytes: 0 });
  const unarchived = holders.filter(({ kind }) => kind === 'unarchived');
  expect(unarchived.map(({ bytes }) => Math.floor(bytes / MB))).toEqual([33]);
});

it('a former primary without room keeps its unarchived WAL through restartpoints', {
  timeout: 120_000,
}, async () => {
  const [archive, works] = [processes.path('archive'), join(lab.folder, 'works')];
  const configured = (archive_command: string) =>
    settings({
      parameters: { archive_mode: 'on', archive_command, wal_keep_size: '16MB' },
      useSlots: false,
    });
  const a = await primary(lab, 'a');
  const stop = () => a.postgres.stop('fast', { becomeStandby: true, timeoutMs: 60_000 });
  await a.postgres.configure(configured(`test -e ${works} && cp %p ${archive}/%f`));
  await stop();
  await a.postgres.start('primary', null, 60_000, noProgress, never);
  const b = await lab.node('b');
  await b.postgres.configure(settings({ useSlots: false }));
  await b.postgres.clone(a.upstream, noProgress, never);
  await b.postgres.start('standby', a.upstream, 60_000, noProgress, never);
  await until(
    'streaming',
    async () =>
      (await lab.ask(a, "SELECT FROM pg_stat_replication WHERE state = 'streaming'")).length === 1,
  );
  await stop();
  const wal = join(a.dataDir, 'pg_wal');
  const waiting = await marked(wal, 'ready');
  expect(waiting.length).toBeGreaterThan(1);
  await b.postgres.promote(null, 60_000, async () => undefined);

  // As with a full state_dir on another file system.
  const room = vi.spyOn(Spool.prototype, 'room').mockResolvedValue(0);
  const move = vi.spyOn(Spool.prototype, 'move').mockRejectedValue(new Error('EXDEV'));
  await a.postgres.start('standby', b.upstream, 60_000, noProgress, never);
  await lab.ask(
    b,
    "SELECT pg_create_restore_point('p'), pg_switch_wal() FROM generate_series(1, 3)",
  );
  await lab.ask(b, 'CHECKPOINT; CREATE TABLE last ()');
  await until(
    'replay',
    async () => (await lab.ask(a, "SELECT FROM pg_class WHERE relname = 'last'")).length === 1,
  );
  await lab.ask(a, 'CHECKPOINT');
  expect(readdirSync(wal)).toEqual(expect.arrayContaining(waiting));

  room.mockRestore();
  move.mockRestore();
  writeFileSync(works, '');
  await until(
    'the archive, and the usual wal_keep_size',
    async () => {
      await a.postgres.observe({ searchWalEnd: false });
      const [row] = await lab.ask(a, 'SHOW wal_keep_size');
      return (
        row?.wal_keep_size === '16MB' &&
        waiting.every((name) => readdirSync(archive).includes(name))
      );
    },
    60_000,
    250,
  );
});
