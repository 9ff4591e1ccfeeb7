/** `init` and `join` that a script repeats. Each test builds on the previous one. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Lab, SCALED_TIME } from '../../support/lab/index.ts';
import { rotate, SOON } from '../rotation/rotation-site.ts';
import { INIT, siteIn, succeeded, type TestMachine } from '../site.ts';
import { expectUnchanged } from './repeated.ts';

const FIRST = [...INIT, '--pgbouncer', '--client-networks', '127.0.0.0/8'];
const JSON_FORMAT = ['-f', 'json'];

let lab: Lab;
let [db1, witness, dr1] = [] as unknown as [TestMachine, TestMachine, TestMachine];
let token: string;

const joining = (): string[] => ['join', db1.contact, '--witness', '--token', token];
/** The lab puts standard error into the same file, before the result. */
const resultIn = (text: string) => JSON.parse(text.trim().split('\n').at(-1) ?? '');

async function refusal(machine: TestMachine, ...args: string[]): Promise<string> {
  const { code, text } = await machine.run(...args);
  expect(code, text).toBe(1);
  return text;
}

beforeAll(() => {
  lab = Lab.open();
  const machine = siteIn(lab, SCALED_TIME);
  [db1, witness, dr1] = [machine('db1'), machine('witness'), machine('dr1')];
});
afterAll(() => lab.close());

it('continues until it has finished, and gives the token only in its result', async () => {
  const paused = succeeded(await db1.run(...FIRST, ...db1.identity, ...JSON_FORMAT));
  expect(resultIn(paused)).toMatchObject({ changed: true, finished: false });
  // Releases up to 0.5.0 recorded no progress.
  rmSync(join(db1.layout.lib, 'setup.json'));
  const planned = succeeded(await db1.run(...FIRST, '--dry-run', ...JSON_FORMAT));
  expect(resultIn(planned)).toMatchObject({ changed: true, dryRun: true });
  writeFileSync(join(db1.layout.lib, 'setup.json'), '{"finished": false}');
  const text = await db1.setUp(...FIRST, ...JSON_FORMAT);
  const result = resultIn(text);
  expect(result).toMatchObject({ changed: true, finished: true, joinToken: { host: db1.contact } });
  token = result.joinToken.token;
  expect(text.split(token)).toHaveLength(2);
  expect(succeeded(await db1.run('join-token', 'list'))).toContain(result.joinToken.id);
  expect(resultIn(await expectUnchanged(db1, ...FIRST, ...JSON_FORMAT))).toEqual({
    changed: false,
    dryRun: false,
    finished: true,
    cluster: 'shop',
    name: 'db1',
    address: db1.address,
    warnings: [],
  });
});

it('recognizes the finished machines of 0.5.0, and needs no token for them', async () => {
  rmSync(join(db1.layout.lib, 'setup.json'));
  await expectUnchanged(db1, ...FIRST);
  await witness.setUp(...joining());
  rmSync(join(witness.layout.lib, 'setup.json'));
  await expectUnchanged(witness, 'join', db1.contact, '--witness', '--token-file', '/missing');
});

it('names each option that differs, with both values', async () => {
  const other = ['--scope', 'other', '--dns-name', 'db.example.org', '--memory', '1GB'];
  expect(await refusal(db1, ...FIRST, ...other)).toMatch(
    /--scope \(it has shop, not other\), --memory \(it has 256MB, not 1024MB\), --dns-name \(it has none, not db.example.org; change it with/,
  );
  expect(await refusal(witness, 'join', db1.contact)).toContain('--witness (it has on, not off)');
  expect(await refusal(witness, ...INIT)).toContain('it was set up by join');
});

it('accepts the first and the present value of a setting that was changed', async () => {
  const networks = '127.0.0.0/8,192.0.2.0/24';
  await db1.edit('-s', 'tenure.pgbouncer=false', '-s', `tenure.client_networks=[${networks}]`);
  await expect
    .poll(() => expectUnchanged(db1, ...FIRST), SOON)
    .toMatch(/--pgbouncer was changed from on to off.*--client-networks was changed from/s);
  expect(await expectUnchanged(db1, ...INIT, '--client-networks', networks)).not.toMatch(/Warning/);
});

it('changes nothing after a rotation', { timeout: 360_000 }, async () => {
  for (const more of [[], ['--finish']]) {
    await rotate(db1, ...more);
    await expectUnchanged(db1, ...FIRST);
    await expectUnchanged(witness, ...joining());
  }
});

it("changes nothing at a second site, and refuses that site's token at the first", async () => {
  const created = resultIn(succeeded(await db1.run('join-token', 'create', ...JSON_FORMAT)));
  const second = ['init', '--standby-of', created.host, '--token', created.token];
  expect(await dr1.setUp(...second, '--token-uses', '0')).not.toContain('tenure1.');
  await expectUnchanged(dr1, ...second);
  const foreign = ['join', dr1.contact, '--witness', '--token', await dr1.newToken()];
  expect(await refusal(witness, ...foreign)).toContain('the token have another CA');
});

it('starts nothing on a machine whose services were stopped', async () => {
  await db1.powerOff();
  expect(succeeded(await db1.run(...FIRST))).toContain('Nothing was changed.');
  expect(succeeded(await witness.run(...joining()))).toContain('Nothing was changed.');
});
