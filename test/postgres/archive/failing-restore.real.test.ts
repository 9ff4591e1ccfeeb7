/** Promotions that need something from an archive that fails. */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import {
  granted,
  type Node,
  never,
  noProgress,
  PostgresLab,
  primary,
  settings,
  streaming,
  until,
} from '../lab.ts';

const lab = new PostgresLab();
const archive = join(lab.folder, 'archive');
/** While it exists, restore_command fails and adds a line to it. */
const outage = join(lab.folder, 'outage');
const command = `test -e ${outage} && echo >>${outage} && exit 255; touch ${archive}/asked.%f; cp ${archive}/%f %p`;
let a: Node;

beforeAll(async () => {
  mkdirSync(archive);
  a = await primary(lab, 'a');
});
afterAll(async () => await lab.close());

/** The command is in a file that postgresql.base.conf includes, as on an adopted server. */
async function standbyOf(name: string, upstream: Node['upstream']): Promise<Node> {
  rmSync(outage, { force: true });
  const node = await lab.node(name);
  await node.postgres.configure({ ...settings(), skippableRestore: true });
  await node.postgres.clone(a.upstream, noProgress, never);
  mkdirSync(join(node.dataDir, 'conf.d'));
  writeFileSync(join(node.dataDir, 'conf.d/archive.conf'), `restore_command = '${command}'\n`);
  writeFileSync(join(node.dataDir, 'postgresql.base.conf'), "include_dir = 'conf.d'\n", {
    flag: 'a',
  });
  await node.postgres.start('standby', upstream, 60_000, noProgress, never);
  return node;
}

async function beginOutage({ postgres }: Node): Promise<void> {
  writeFileSync(outage, '');
  const status = join(postgres.parts.places.stateDir, 'restore.status');
  await until('an error', () => existsSync(status) && readFileSync(status, 'utf8') === '255\n');
}

test.each([
  ['an asynchronous standby', 'b', {}, 60_000],
  ['a standby leader', 'c', { remote: 'leader' }, 0],
] as const)(
  '%s does not take an error for the end of the archive',
  async (_, name, remote, archiveWaitMs) => {
    const node = await standbyOf(name, { name: '', host: '', port: 0, ...remote });
    await beginOutage(node);
    const source = await lab.sql(a);
    await source.query(`CREATE TABLE ${name} ()`);
    const [{ file }] = (await source.query('SELECT pg_walfile_name(pg_switch_wal()) AS file')).rows;
    writeFileSync(join(archive, file), readFileSync(join(a.dataDir, 'pg_wal', file)));
    const promoted = node.postgres.promote(2, 60_000, granted, undefined, { archiveWaitMs });
    const errors = readFileSync(outage).length;
    await until('further errors', () => readFileSync(outage).length >= errors + 3);
    rmSync(outage);
    await promoted;
    expect((await (await lab.sql(node)).query(`TABLE ${name}`)).rows).toEqual([]);
  },
);

test('an asynchronous standby is promoted with a warning if the errors last', async () => {
  const node = await standbyOf('d', { name: '', host: '', port: 0 });
  await beginOutage(node);
  expect(await node.postgres.promote(2, 60_000, granted, undefined, { archiveWaitMs: 2000 })).toBe(
    2,
  );
  expect(node.said.join()).toContain('promoting without the rest of the archive');
});

test('S6: timelines that were seen in the archive are not used again while it fails', async () => {
  const node = await standbyOf('e', a.upstream);
  for (const timeline of [2, 3])
    writeFileSync(join(archive, `0000000${timeline}.history`), '1\t0/1000000\trestored\n');
  await streaming(node);
  const scratch = join(node.postgres.parts.places.stateDir, 'next-timeline');
  await until('the search for timelines', async () => {
    await streaming(node);
    return existsSync(join(archive, 'asked.00000004.history')) && !existsSync(scratch);
  });
  await streaming(node);
  writeFileSync(outage, '');
  expect(await node.postgres.promote(2, 60_000, granted, undefined, { archiveWaitMs: 0 })).toBe(4);
});
