import { expect, it, vi } from 'vitest';
import type { RunSql } from '../../src/ctl/query.ts';
import { Scene } from './scene.ts';

async function prepare() {
  const scene = await Scene.of();
  const runSql = vi
    .fn<RunSql>()
    .mockResolvedValue({ kind: 'rows', columns: ['n', 'b', 'x'], rows: [[1n, true, null]] });
  scene.runSql = runSql;
  return { scene, runSql };
}

it.each([
  [[], 'n\tb\tx\n1\tTrue\tNone\n'],
  [['--delimiter', ';'], 'n;b;x\n1;True;None\n'],
  [['--format', 'json'], '[{"n": 1, "b": true, "x": null}]\n'],
  [['--format', 'yaml'], "- b: true\n  'n': 1\n  x: null\n"],
  [['--format', 'pretty'], '| 1 | True | None |'],
  [['-m', 'n9'], '\tNo connection to member n9 is available'],
])('query prints with %j', async (options, text) => {
  const { scene } = await prepare();
  expect(await scene.said('query', '-c', 'SELECT', ...options)).toContain(text);
});

it.each([
  [[], 'either --command or --file'],
  [['-c', 'x', '-f', 'y'], '--file and --command are mutually exclusive'],
  [['-c', 'x', '-r', 'any', '-m', 'n1'], '--role and --member are mutually exclusive'],
  [['-f', import.meta.dirname], 'cannot be read'],
])('query refuses %j', async (options, text) => {
  const { scene } = await prepare();
  await expect(scene.run('query', ...options)).rejects.toThrow(text);
});

it('-c and -d are global options, except after query', async () => {
  const { scene, runSql } = await prepare();
  await scene.run('-c', 'file', '-d', 'url', 'query', '-c', 'SQL', '-d', 'db', '-r', 'replica');
  expect(runSql.mock.calls).toMatchObject([[{ sql: 'SQL', database: 'db', inRecovery: true }]]);
  expect(await scene.run('-c', 'query', 'list', '-d', 'url')).toBe(0);
});

it('query --watch survives an error and follows the leader', async () => {
  const { scene, runSql } = await prepare();
  await scene.change('members/n2', { conn_url: 'postgres://second/postgres' });
  runSql.mockResolvedValueOnce({ kind: 'error', sqlState: '57P01', message: 'shutting down' });
  vi.spyOn(scene.person, 'lost').mockResolvedValueOnce(null).mockResolvedValue(new Error('EPIPE'));
  const output = scene.said('query', '-c', 'SELECT', '-W');
  await expect.poll(() => scene.person.output).toContain('ERROR, SQLSTATE: 57P01');
  await scene.put('leader', 'n2');
  scene.clock.advance(2000);
  expect(await output).toContain('1\tTrue');
  expect(runSql.mock.lastCall).toMatchObject([{ host: 'second' }]);
});
