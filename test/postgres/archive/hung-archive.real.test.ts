/** An archive_command that PostgreSQL has started is ended if it makes no progress, and only then. */
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { readProcess } from '../../../src/base/proc.ts';
import {
  freePort,
  type Node,
  never,
  noProgress,
  PostgresLab,
  primary,
  settings,
  until,
} from '../lab.ts';

const STALL_MS = 2000;
const lab = new PostgresLab();
const [script, archive, starts] = [
  join(lab.folder, 'push'),
  join(lab.folder, 'archive'),
  join(lab.folder, 'starts'),
];
let node: Node;

beforeAll(async () => {
  mkdirSync(archive);
  writeFileSync(script, 'true');
  node = await primary(lab, 'a');
  const parameters = { archive_mode: 'on', archive_command: `sh ${script} %p %f` };
  await node.postgres.stop('fast', { becomeStandby: false, timeoutMs: 20_000 });
  await node.postgres.configure({ ...settings({ parameters }), timeouts: { stallMs: STALL_MS } });
  await node.postgres.start('primary', null, 20_000, noProgress, never);
  await node.postgres.observe({ searchWalEnd: false });
}, 60_000);
afterAll(async () => await lab.close());

/** Completes a segment, which these shell statements get as $1 and $2. Returns its name. */
async function push(statements: string): Promise<string> {
  writeFileSync(starts, '');
  writeFileSync(script, `echo $$ >> ${starts}\n${statements}\n`);
  const client = await lab.sql(node);
  await client.query("SELECT pg_logical_emit_message(false, 'x', 'x')");
  return (await client.query('SELECT pg_walfile_name(pg_switch_wal()) AS name')).rows[0].name;
}

const attempts = (): number[] => readFileSync(starts, 'utf8').split('\n').slice(0, -1).map(Number);
const archived = (name: string): Promise<void> =>
  until(
    `${name} is archived`,
    () => existsSync(join(node.dataDir, `pg_wal/archive_status/${name}.done`)),
    30_000,
  );
const named = (name: string): Promise<void> =>
  until('the process is named', () =>
    new RegExp(`${name} in process \\d+`).test(node.postgres.archive.problems.join()),
  );

test('a command that only polls is ended and repeated, and its process is named', async () => {
  const name = await push(`test $(wc -l < ${starts}) -gt 1 || while :; do sleep 0.2; done`);
  await Promise.all([archived(name), named(name)]);
  expect(attempts()).toHaveLength(2);
  expect(readProcess(attempts()[0] ?? 0)?.state ?? 'Z').toBe('Z');
  await until('the problem is gone', () => node.postgres.archive.problems.length === 0);
});

test('a slow upload finishes, although the command hands it to the kernel in one call', async () => {
  const server = createServer((socket) => {
    socket.on('data', ({ length }) => {
      socket.pause();
      setTimeout(() => socket.resume(), length / 2500);
    });
  });
  const port = await freePort();
  onTestFinished(() => void server.close());
  server.listen(port, '127.0.0.1');
  const upload = `$s = IO::Socket::INET->new("127.0.0.1:${port}"); send($s, scalar <>, 0) or die`;
  await archived(await push(`perl -0777 -MIO::Socket::INET -e '${upload}' $1`));
  expect(attempts()).toHaveLength(1);
});

test('a command that has written half of the file in place is named, but left to finish', async () => {
  const hold = join(lab.folder, 'hold');
  writeFileSync(hold, '');
  const name = await push(
    `{ head -c 100 $1; while test -e ${hold}; do sleep 0.2; done; tail -c +101 $1; } > ${archive}/$2`,
  );
  await named(name);
  rmSync(hold);
  await archived(name);
  expect([attempts().length, statSync(join(archive, name)).size]).toEqual([1, 2 ** 24]);
});
