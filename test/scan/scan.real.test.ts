/** The scan of real servers whose files are damaged behind their backs. Each test puts the files back. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { checksumOf } from '../../src/scan/reader/checksum.ts';
import { caughtUp, type Node, never, PostgresLab, primary, standby } from '../postgres/lab.ts';
import { type Member, withScanners } from './members.ts';

const PAGE = 8192;
const lab = new PostgresLab();
let nodes: [Node, Node, Node];
const opened: Member[] = [];
const originals = new Map<string, Buffer | null>();

function members(...chosen: readonly Node[]): [Member, Member, Member] {
  const made = withScanners(...chosen);
  opened.push(...made);
  return made as [Member, Member, Member];
}

const scan = ({ scanner }: Member) => scanner.scan({ pace: 'full' }, never);

async function sql(...statements: readonly string[]): Promise<void> {
  for (const statement of [...statements, 'CHECKPOINT']) await lab.ask(nodes[0], statement);
  for (const node of nodes.slice(1)) {
    await caughtUp(node, nodes[0]);
    await lab.ask(node, 'CHECKPOINT');
  }
}

async function fileOf(relation: string): Promise<string> {
  const [row] = await lab.ask(nodes[0], `SELECT pg_relation_filepath(${relation}) AS file`);
  return String(row?.file);
}

/** Null removes the file. */
function damage(node: Node, file: string, change: (bytes: Buffer) => Buffer | null): void {
  const path = join(node.dataDir, file);
  const isNew = /\.\d$/.test(file);
  if (!originals.has(path)) originals.set(path, isNew ? null : readFileSync(path));
  put(path, change(isNew ? Buffer.alloc(0) : readFileSync(path)));
}

function put(path: string, bytes: Buffer | null): void {
  if (bytes === null) rmSync(path);
  else writeFileSync(path, bytes);
}

const scribble = (block: number) => (bytes: Buffer) =>
  bytes.fill(0x5a, block * PAGE + 7000, block * PAGE + 7008);
const zero = (block: number) => (bytes: Buffer) => bytes.fill(0, block * PAGE, (block + 1) * PAGE);
/** The page stays valid. */
const postdate = (block: number) => (bytes: Buffer) => {
  const words = new Int32Array(
    new Uint8Array(bytes.subarray(block * PAGE, (block + 1) * PAGE)).buffer,
  );
  words[0] = 7;
  bytes.writeUInt32LE(7, block * PAGE);
  bytes.writeUInt16LE(checksumOf(words, 0, block), block * PAGE + 8);
  return bytes;
};
const shorten = (blocks: number) => (bytes: Buffer) => bytes.subarray(0, blocks * PAGE);
const named = (relation: string): string => `public.${relation} in database postgres`;

beforeAll(async () => {
  const first = await primary(lab, 'n1');
  nodes = [first, await standby(lab, 'n2', first), await standby(lab, 'n3', first)];
  // The members share a machine, so each needs the tablespace inside its own data directory.
  const session = await lab.sql(first);
  await session.query('SET allow_in_place_tablespaces = on');
  await session.query("CREATE TABLESPACE other LOCATION ''");
  const rows = 'SELECT n, md5(n::text) AS word FROM generate_series(1, 5000) n';
  const quiet = 'WITH (autovacuum_enabled = off)';
  await sql(
    `CREATE TABLE placed TABLESPACE other AS ${rows}`,
    `CREATE TABLE keyed ${quiet} AS ${rows}; ALTER TABLE keyed ADD PRIMARY KEY (n)`,
    `CREATE TABLE bare ${quiet} AS ${rows}`,
    `CREATE TABLE vacuumed AS ${rows}`,
    'VACUUM vacuumed',
    `CREATE TABLE wide ${quiet} AS SELECT string_agg(word, '') AS text FROM (${rows}) r`,
    `CREATE UNLOGGED TABLE scratch AS ${rows}`,
    `CREATE TABLE kinds AS SELECT n % 7 AS n, ARRAY[n] AS list, point(n, n) FROM generate_series(1, 5000) n;
      CREATE INDEX ON kinds (n); CREATE INDEX ON kinds USING hash (n); CREATE INDEX ON kinds USING brin (n);
      CREATE INDEX kinds_gin ON kinds USING gin (list); CREATE INDEX ON kinds USING gist (point);
      CREATE INDEX ON kinds USING spgist (point); CREATE SEQUENCE counter; SELECT nextval('counter')`,
  );
}, 180_000);

afterEach(() => {
  for (const [path, bytes] of originals) put(path, bytes);
  originals.clear();
  for (const { scanner } of opened.splice(0)) scanner.close();
});

afterAll(() => lab.close());

describe('a member alone', { timeout: 120_000 }, () => {
  it.each([
    ['a wrong checksum', "'keyed'", scribble(3), 'invalid-page', 3, named('keyed')],
    [
      'a zeroed page that an index points to',
      "'keyed'",
      zero(5),
      'invalid-page',
      5,
      named('keyed'),
    ],
    ['a zeroed page of an index', "'keyed_pkey'", zero(4), 'invalid-page', 4, named('keyed_pkey')],
    ['a short table, by its index', "'keyed'", shorten(20), 'short-file', null, named('keyed')],
    [
      'a short table, by its visibility map',
      "'vacuumed'",
      shorten(20),
      'short-file',
      null,
      named('vacuumed'),
    ],
    ['a short index', "'keyed_pkey'", shorten(6), 'short-file', null, named('keyed_pkey')],
    ['an empty index', "'kinds_gin'", shorten(0), 'short-file', null, named('kinds_gin')],
    ['a page in a tablespace', "'placed'", scribble(2), 'invalid-page', 2, named('placed')],
    ['a page that is newer than the WAL', "'bare'", postdate(2), 'differs', 2, named('bare')],
    ['a missing table', "'bare'", () => null, 'missing-file', null, named('bare')],
    [
      'a short TOAST table',
      "(SELECT reltoastrelid FROM pg_class WHERE relname = 'wide')",
      shorten(2),
      'short-file',
      null,
      expect.stringMatching(/^pg_toast\.pg_toast_\d+ of public\.wide in/),
    ],
  ])('finds %s', async (_name, relation, change, kind, block, name) => {
    const [member] = members(nodes[0]);
    const file = await fileOf(relation);
    damage(member, file, change);
    const place = { file, block, kind, relation: name };
    expect(await scan(member)).toMatchObject({ outcome: 'damaged', damaged: [place] });
    expect(member.told).toEqual([place]);
    expect(await member.scanner.check([{ file, block }], never)).toEqual({
      known: true,
      value: [place],
    });
  });

  it('finds a segment that is cut off from its table, and a lost pg_xact', async () => {
    const [member] = members(nodes[1]);
    const file = await fileOf("'bare'");
    damage(member, `${file}.1`, () => Buffer.alloc(PAGE));
    damage(member, 'pg_xact/0000', shorten(0));
    expect((await scan(member)).damaged).toMatchObject([
      { file: 'pg_xact/0000', kind: 'short-file' },
      { file, kind: 'short-file' },
    ]);
  });

  it('finds the damage that keeps it out of a database', async () => {
    const [member] = members(nodes[0]);
    await sql('CREATE DATABASE closed');
    const [row] = await lab.ask(member, "SELECT oid FROM pg_database WHERE datname = 'closed'");
    const file = `base/${row?.oid}/pg_filenode.map`;
    damage(member, file, () => null);
    expect((await scan(member)).damaged).toEqual([
      { file, block: null, kind: 'missing-file', relation: 'database closed' },
    ]);
  });

  it('does not take a stale or forged hint for damage', async () => {
    const [member] = members(...nodes);
    await sql('CREATE TABLE gone AS SELECT 1');
    const [gone, keyed, scratch] = await Promise.all(
      ["'gone'", "'keyed'", "'scratch'"].map(fileOf),
    );
    await sql('DROP TABLE gone');
    const files = [
      gone,
      keyed,
      scratch,
      'base/1/99999',
      'base/77/1259',
      '../../etc/passwd',
      "base/5/1'",
    ];
    const places = files.flatMap((file = '') =>
      [null, 0, 99_999, -1].map((block) => ({ file, block })),
    );
    expect(await member.scanner.check(places, never)).toEqual({ known: true, value: [] });
  });
});

describe('members together', { timeout: 120_000 }, () => {
  it.each(['full', 'limited'] as const)('pass a %s scan when they are sound', async (pace) => {
    await lab.ask(nodes[1], 'SELECT count(*) FROM keyed');
    const [, second] = members(...nodes);
    expect(await second.scanner.scan({ pace }, never)).toMatchObject({
      outcome: 'passed',
      comparedWith: ['n1', 'n3'],
      damagedMembers: [],
    });
  });

  it('find a short table that nothing points to, and tell its member', async () => {
    const [first, second] = members(...nodes);
    const file = await fileOf("'bare'");
    damage(second, file, shorten(20));
    const place = { file, block: null, kind: 'short-file', relation: named('bare') };
    expect(await scan(first)).toMatchObject({ outcome: 'passed', damagedMembers: ['n2'] });
    expect([first.told, second.told]).toEqual([[], [place]]);
    expect((await scan(second)).damaged).toEqual([place]);
    expect(await second.scanner.check([{ file, block: 25 }], never)).toEqual({
      known: true,
      value: [place],
    });
  });

  it('find a lost write, even if two of the three share it', async () => {
    const [first, second, third] = members(...nodes);
    const file = await fileOf("'bare'");
    const old = readFileSync(join(first.dataDir, file)).subarray(0, PAGE);
    await sql('DELETE FROM bare WHERE n = 1');
    for (const member of [first, second])
      damage(member, file, (bytes) => Buffer.concat([old, bytes.subarray(PAGE)]));
    const place = { file, block: 0, kind: 'differs', relation: named('bare') };
    expect(await scan(first)).toMatchObject({ damaged: [place], damagedMembers: ['n2'] });
    expect([second.told, third.told]).toEqual([[place], []]);
  });

  it('find commits that pg_xact has lost', async () => {
    const [first, second] = members(...nodes);
    await sql('CREATE TABLE committed ()');
    const place = { file: 'pg_xact/0000', block: 0, kind: 'differs', relation: null };
    damage(second, place.file, zero(0));
    expect((await scan(second)).damaged).toEqual([place]);
    expect(await second.scanner.check([place], never)).toEqual({ known: true, value: [place] });
    expect((await scan(first)).outcome).toBe('passed');
  });

  it('let a scan at full pace overtake a limited one', async () => {
    const [first] = members(nodes[0]);
    const [limited, full] = await Promise.all([
      first.scanner.scan({ pace: 'limited' }, never),
      scan(first),
    ]);
    expect([full.outcome, limited]).toEqual(['passed', full]);
  });

  it('find an invalid page while PostgreSQL is stopped, and go on without that member', async () => {
    const [first, , third] = members(...nodes);
    const file = await fileOf("'keyed'");
    await third.postgres.stop('fast', { becomeStandby: false, timeoutMs: 20_000 });
    damage(third, file, scribble(1));
    expect(await third.scanner.check([{ file, block: 1 }], never)).toEqual({
      known: true,
      value: [{ file, block: 1, kind: 'invalid-page', relation: null }],
    });
    expect(await third.scanner.check([{ file, block: 2 }], never)).toMatchObject({ known: false });
    expect((await scan(third)).outcome).toBe('failed');
    expect(await scan(first)).toMatchObject({ outcome: 'passed', notCompared: [{ member: 'n3' }] });
  });
});
