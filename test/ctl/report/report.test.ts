import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { tarGzip } from '../../../src/ctl/report/archive.ts';
import { Collection, pack, unpack } from '../../../src/ctl/report/collection.ts';
import { journalEntries } from '../../../src/ctl/report/journal.ts';
import { findLocalMember } from '../../../src/ctl/report/local-member.ts';
import { addLogs, rotatedLines } from '../../../src/ctl/report/logs.ts';
import { Mask } from '../../../src/ctl/report/mask.ts';
import { extract, HBA_RULE, QUERY, SECRET } from './reports.ts';

const folder = mkdtempSync(join(tmpdir(), 'report-'));
afterAll(() => rmSync(folder, { recursive: true }));

describe('a secret whose value is unknown', () => {
  it.each([
    HBA_RULE,
    `radiussecrets="a,${SECRET}"`,
    `host=a sslpassword = 'a ${SECRET}'`,
    `postgres://me:a@${SECRET}@db/shop`,
    `POST https://hooks.example/services/${SECRET} failed`,
    `https://s3.example?signature=${SECRET}`,
    `AWS_ACCESS_KEY_ID=${SECRET} wal-g`,
    `--repo1-cipher-pass=${SECRET}`,
    `tenurectl join --token ${SECRET}`,
    `{"password":"${SECRET}"}`,
    `  stats auth me:${SECRET}`,
    `  user me password ${SECRET}`,
    `http-check send hdr Authorization "Basic ${SECRET}"`,
    `"me" "SCRAM-SHA-256$4096:${SECRET}=$a:b"`,
    `-----BEGIN EC PRIVATE KEY-----\n${SECRET}\n-----END EC PRIVATE KEY-----`,
    `LOG:  parameter "app.own" changed to "${SECRET}"`,
    `FATAL:  recovery_end_command "x ${SECRET}": child process was terminated`,
    `DETAIL:  The failed archive command was: x ${SECRET}`,
  ])('is hidden in %s', (text) => {
    expect(new Mask(true).text(text)).not.toContain(SECRET);
  });

  it.each([
    { restapi: { auth: `me:${SECRET}` } },
    { postgresql: { authentication: { superuser: SECRET } } },
    { options: { 'repo1-s3-key': SECRET } },
    { basebackup: [{ password: SECRET }] },
    { wal_e: { command: `X=${SECRET} run`, login: SECRET } },
    { pending_restart_reason: { 'app.own': { old_value: SECRET } } },
    { config: { kind: 'garbage', text: SECRET } },
  ])('is hidden in %j', (tree) => {
    expect(JSON.stringify(new Mask(true).tree(tree))).not.toContain(SECRET);
  });
});

it('hides a known secret in other spellings, unless it is a public name', () => {
  const mask = new Mask(false);
  mask.spare(['postgres']);
  mask.hide([`a"b'c`, 'postgres']);
  expect(mask.text(`postgres a\\"b'c a%22b'c a"b''c`)).toBe('postgres *** *** ***');
});

it('notices secrets that it cannot read, and still learns the others', async () => {
  const secrets = join(folder, 'secrets');
  mkdirSync(join(secrets, 'no-file'), { recursive: true });
  const environment = {
    TENURE_SECRETS_DIR: secrets,
    TENURE_SUPERUSER_PASSWORD: SECRET,
    TENURE_POSTGRESQL_DATA_DIR: join(folder, 'data'),
  };
  const mask = new Mask(false);
  const member = await findLocalMember({ configFile: 'config.example.yaml', environment }, mask);
  expect(member?.unread).toEqual([expect.stringContaining('EISDIR')]);
  expect(mask.text(SECRET)).toBe('***');
});

it('keeps what a reader needs', () => {
  const tree = {
    parameters: { password_encryption: 'scram-sha-256', 'pg_stat_statements.max': '5000' },
    apiUrl: 'https://10.0.0.11:8008/patroni',
    why: 'lost the leader key: https://10.0.0.11:2379/: no answer',
    'initial-cluster': 'a=https://10.0.0.11:2380,b=https://10.0.0.12:2380',
    remedy: [{ text: 'Resume', command: 'tenurectl resume' }],
  };
  expect(new Mask(false).tree(tree)).toEqual(tree);
});

describe("the journal of the daemon's unit", () => {
  const PREFIX = '2026-07-01 12:00:00.123 UTC [7] ';
  const DAEMON = '2026-07-01 12:00:00,123 ERROR: ';

  async function shown(messages: readonly unknown[], queryText = false) {
    const fields = { _SYSTEMD_UNIT: 'tenure@main.service', __REALTIME_TIMESTAMP: '0' };
    const value = await journalEntries(
      messages.map((MESSAGE) => JSON.stringify({ ...fields, MESSAGE })),
    );
    const into = new Collection(new Mask(queryText));
    await addLogs(into, {
      config: null,
      parameters: {},
      queryText,
      journal: { known: true, value },
    });
    return into.files['logs/tenure@main.log'];
  }

  it.each([
    `${DAEMON}no primary for 5 s`,
    `${PREFIX}FATAL:  password authentication failed for user "app"`,
    `${PREFIX}ERROR:  53100: could not extend file "base/5/1": No space left on device`,
    `${PREFIX}LOG:  client backend (PID 9) was terminated by signal 9: Killed`,
    `${PREFIX}LOG:  parameter "work_mem" changed to "8MB"`,
    'ERROR: [082]: WAL segment was not archived',
  ])('keeps %s', async (line) => {
    expect(await shown([line])).toBe(`1970-01-01T00:00:00.000Z ${line}\n`);
  });

  it.each([
    `${PREFIX}LOG:  AUDIT: SESSION,1,1,READ,SELECT,,,${QUERY}`,
    `${PREFIX}LOG:  cron job 1 starting: ${QUERY}`,
    `${PREFIX}STATEMENT:  checkpoint starting ${QUERY}`,
    `${PREFIX}ANWEISUNG:  SELECT '${QUERY} FATAL:  '`,
    `2026-07-01 12:00:00 ANWEISUNG:  ${QUERY}`,
    `${PREFIX}INSTRUCTION :  ${QUERY}`,
    `\t${DAEMON}${QUERY}`,
    `the rest of a long line ${QUERY}`,
    `${DAEMON}start failed: FATAL:  x | DETAIL:  Failed process was running: ${QUERY}`,
    `${DAEMON}post_init failed: LINE 1: ${QUERY}`,
  ])('has %s only on request', async (line) => {
    const messages = [`${PREFIX}LOG:  statement: x`, null, line, [...Buffer.from(line)]];
    expect(await shown(messages)).not.toContain(QUERY);
    expect(await shown(messages.toSpliced(1, 1), true)).toContain(QUERY);
  });

  it.each([false, true])(
    "keeps the cause below pgBackRest's error (query text: %s)",
    async (on) => {
      const cause = '       repo1: [FileMissingError] unable to load info file';
      const error = [
        '2026-07-01 12:00:00.123 P00  ERROR: [103]: no valid repository:',
        cause,
        cause,
      ];
      const statement = [`${PREFIX}STATEMENT:  ALTER ROLE a PASSWORD`, `       '${SECRET}'`];
      const lines = (await shown([...error, ...statement], on))?.replace(/^\S+ /gm, '').split('\n');
      expect(lines).toEqual([...error, expect.stringContaining('STATEMENT'), '[omitted]', '']);
    },
  );

  it('hides a password on a later line, even after a line of the daemon', async () => {
    const lines = [`${PREFIX}STATEMENT:  ALTER ROLE a PASSWORD`, `${DAEMON}x`, `\t'${SECRET}'`];
    expect(await shown(lines, true)).not.toContain(SECRET);
    expect(await shown(lines.slice(1), true)).not.toContain(SECRET);
  });
});

it('reads whole lines from the end of a rotated log', async () => {
  const path = join(folder, 'log');
  writeFileSync(`${path}.1`, 'first\nsecond\n');
  writeFileSync(path, 'third\nhalf');
  expect(await rotatedLines(path, 20)).toEqual(['second', 'third']);
});

it("keeps a bounded copy of a container's output", async () => {
  const cwd = join(folder, 'services/tenure@main/log');
  mkdirSync(cwd, { recursive: true });
  const input = `${`${'x'.repeat(9999)}\n`.repeat(250)}100%s\n`;
  const printed = execFileSync(resolve('deploy/containers/service.sh'), {
    cwd,
    input,
    maxBuffer: 1e7,
  });
  expect(printed.toString().match(/^tenure@main: /gm)).toHaveLength(251);
  const copy = join(folder, 'logs/tenure@main');
  expect((await rotatedLines(copy)).at(-1)).toMatch(/^[\d-]+T[\d:]+Z 100%s$/);
  expect(statSync(copy).size).toBeLessThan(1e6);
});

it('shortens a part that is too large for one answer, and says so', () => {
  const files = { log: `${randomBytes(1e6).toString('hex').replace(/.{80}/g, '$&\n')}end\n` };
  const gzip = pack({ scope: 's', name: 'n', witness: false, files, missing: {} });
  expect(gzip.length).toBeLessThan(1024 * 1024);
  expect(unpack({ gzip }).files.log).toMatch(/^\w{80}\n.*end\n$/s);
  expect(unpack({ gzip }).missing).toHaveProperty(['the start of log']);
});

it('writes an archive that tar reads, with no path that leaves it', async () => {
  const long = `members/${'n'.repeat(63)}/config/${'f'.repeat(60)}`;
  const files = { 'top/../a b': 'é', 'top/empty': '', [`top/${long}`]: 'x'.repeat(512) };
  const path = join(folder, 'a.tar.gz');
  writeFileSync(path, await tarGzip(new Map(Object.entries(files)), new Date(0)));
  expect(extract(path)).toEqual({ '_./a_b': 'é', empty: '', [long]: 'x'.repeat(512) });
});

it("keeps the path of a key file in a remedy, but no key's value", () => {
  const remedy = 'etcdctl --key=/etc/tenure/tls/machine.key member list';
  expect(new Mask(false).text(remedy)).toBe(remedy);
  expect(new Mask(false).text('upload --key=/9j4AAQ/SkZJRg now')).toBe('upload --key=***');
});
