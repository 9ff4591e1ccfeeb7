/** A clone or rewind keeps the member's own files. */
import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import {
  caughtUp,
  granted,
  type Node,
  never,
  noProgress,
  PostgresLab,
  primary,
  settings,
  standby,
} from '../lab.ts';

const lab = new PostgresLab();
let source: Node;
let copy: Node;
const clone = () =>
  copy.postgres.clone({ name: 'p', host: '127.0.0.1', port: source.port }, noProgress, never);
const read = (name: string) => readFileSync(join(copy.dataDir, name), 'utf8');

function write({ dataDir }: Node, names: string[], text: string) {
  for (const path of names.map((name) => join(dataDir, name))) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }
}

beforeAll(async () => {
  source = await primary(lab, 'p');
  copy = await lab.node('s');
  await copy.postgres.configure(settings());
  await clone();
});
afterAll(async () => await lab.close());

test("keeps certificates, settings and logs, and takes an extension's data from the source", async () => {
  const own = ['server.key', 'conf.d/memory.conf', 'log/today.log', 'notes.txt'];
  write(source, [...own, 'extension_data/1'], 'source');
  write(copy, [...own, 'extension_data/1', 'root.crt', 'core'], 'member');
  await clone();
  expect([...own, 'root.crt'].map(read)).toEqual(Array(5).fill('member'));
  expect(read('extension_data/1')).toBe('source');
  expect(existsSync(join(copy.dataDir, 'core'))).toBe(false);
});

test('replaces a configuration that PostgreSQL rejects', async () => {
  appendFileSync(join(copy.dataDir, 'postgresql.auto.conf'), 'not a setting at all\n');
  await clone();
  expect(read('postgresql.auto.conf')).not.toContain('not a setting');
  expect(read('server.key')).toBe('member');
});

test('keeps them through a rewind', async () => {
  const old = await primary(lab, 'old', { initdb: ['data-checksums'] });
  const leader = await standby(lab, 'leader', old);
  await caughtUp(leader, old);
  await leader.postgres.promote(2, 10_000, granted);
  await leader.postgres.checkpoint(20_000);
  await lab.ask(old, 'CREATE TABLE unreplicated ()');
  await old.postgres.stop('immediate', { becomeStandby: false, timeoutMs: 20_000 });
  write(leader, ['server.key'], 'source');
  write(old, ['server.key', 'root.crt'], 'member');
  await old.postgres.rewind(leader.upstream, noProgress, never);
  copy = old;
  expect(['server.key', 'root.crt'].map(read)).toEqual(['member', 'member']);
});
