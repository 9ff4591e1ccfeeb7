/** The runner of the migrations on each release's files. `haproxy -c` checks the results, but no server runs. */
import {
  copyFileSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { Cluster, Snapshot } from '../../src/machines/cluster.ts';
import { haproxyScriptDuty } from '../../src/machines/haproxy/script-duty.ts';
import { RULES_VERSION } from '../../src/machines/haproxy/template.ts';
import { layoutOf } from '../../src/machines/layout.ts';
import { dueRules } from '../../src/machines/migrations/haproxy-rules.ts';
import { migrationsDuty, whyNotUpdated } from '../../src/machines/migrations/runner.ts';
import { SETTINGS_MIGRATIONS } from '../../src/machines/migrations/settings.ts';
import { writeLocalSecrets } from '../../src/machines/secrets/files.ts';
import { editYaml, readDocument, readMachine } from '../../src/machines/settings.ts';
import { ensureServerCertificate } from '../../src/machines/tls/server-certificate.ts';
import { edit, editAsOperator, install, OUTDATED, WITH_MACHINES } from './fixtures.ts';

const [OLDEST = '', NEWEST = ''] = [OUTDATED[0], OUTDATED.at(-1)];
const NUMBERS = [...dueRules(''), ...SETTINGS_MIGRATIONS].map(({ number }) => number);
const read = (file: string): string => readFileSync(file, 'utf8');

/** A machine with an operator's edits, on which the duties before the migrations have run. */
async function updated(release: string) {
  const layout = layoutOf(mkdtempSync(join(tmpdir(), 'tenure-formats-')));
  onTestFinished(() => rmSync(layout.root, { recursive: true }));
  await install(release, layout);
  const edits = editAsOperator(release, layout);
  const machine = await readMachine(layout);
  const lines: string[] = [];
  const context = {
    cluster: () => ({ machine }) as Cluster,
    log: (line: string): void => void lines.push(line),
    requestReload: (): void => undefined,
  };
  await writeLocalSecrets(layout, [{ name: 'notify-url', value: 'test-only', at: 1 }]);
  await ensureServerCertificate(machine);
  await haproxyScriptDuty(context).follow({} as Snapshot);
  return {
    ...{ layout, machine, edits, lines },
    /** Each call is a new start of tenure-machine. */
    migrate: (log = context.log) => migrationsDuty({ ...context, log }).follow({} as Snapshot),
    texts: () => [...edits.keys()].map((file) => read(file).replaceAll(layout.root, '')),
    recorded: () => Object.keys(JSON.parse(read(layout.migrations))).map(Number),
  };
}

it('gives each migration a number of its own, and HAProxy the last of its file', () => {
  expect(NUMBERS.toSorted((a, b) => a - b)).toEqual(NUMBERS.map((_one, index) => index + 1));
  expect(dueRules('').at(-1)?.number).toBe(RULES_VERSION);
});

it.each(OUTDATED)(
  "migrates the files of %s once, and keeps the operator's edits",
  async (release) => {
    const { layout, edits, lines, migrate, texts, recorded } = await updated(release);
    const former = read(layout.haproxy);
    await migrate();
    for (const [file, kept] of edits) expect(read(file)).toContain(kept);
    expect(read(`${layout.haproxy}.before-update`)).toBe(former);
    expect(dueRules(read(layout.haproxy))).toEqual([]);
    expect((await readDocument(layout.tenure))?.toJS()).toMatchObject({
      postgresql: {
        parameters: { ssl_cert_file: layout.serverCert, ssl_key_file: layout.serverCert },
      },
      tenure: { secrets_dir: layout.secrets },
    });
    expect(read(layout.pgbouncer)).toContain(`client_tls_key_file = ${layout.serverCert}`);
    expect(read(layout.pgbouncer)).not.toContain('user=tenure_pgbouncer');
    expect(read(layout.etcd)).toContain('SkipClientSANVerify: true');
    expect(recorded()).toEqual(
      release === OLDEST
        ? NUMBERS.toSorted((a, b) => a - b)
        : expect.arrayContaining([RULES_VERSION]),
    );

    const [migrated, logged] = [texts(), lines.length];
    await migrate();
    expect([texts(), lines.length]).toEqual([migrated, logged]);
  },
);

it.each(WITH_MACHINES.filter((release) => !OUTDATED.includes(release)))(
  'leaves the files of %s as they are',
  async (release) => {
    const { migrate, texts } = await updated(release);
    const before = texts();
    await migrate();
    expect(texts()).toEqual(before);
  },
);

it('continues after an interruption between each change and its record', async () => {
  const [whole, interrupted] = [await updated(OLDEST), await updated(OLDEST)];
  await whole.migrate();
  const crash = (): never => {
    throw new Error('crashed');
  };
  let starts = 1;
  while (
    await interrupted.migrate(crash).then(
      () => false,
      (error: Error) => error.message === 'crashed',
    )
  )
    starts++;
  expect(starts).toBe(SETTINGS_MIGRATIONS.length + 1);
  expect(interrupted.texts()).toEqual(whole.texts());
});

it('does not repeat a migration that the operator has undone', async () => {
  const { layout, migrate, texts } = await updated(OLDEST);
  await migrate();
  await editYaml(layout.etcd, { PeerTLSInfo: undefined });
  await editYaml(layout.tenure, { 'postgresql.parameters.ssl_cert_file': layout.cert });
  const undone = texts();
  await migrate();
  expect(texts()).toEqual(undone);
});

it("takes PgBouncer's role from the probe again if the former file returns", async () => {
  const { layout, migrate } = await updated(OLDEST);
  const former = read(layout.pgbouncer);
  expect(former).toMatch(/^tenure_probe .* user=/m);
  await migrate();
  writeFileSync(layout.pgbouncer, former);
  await migrate();
  expect(read(layout.pgbouncer)).not.toMatch(/^tenure_probe .* user=/m);
});

it("leaves the operator's own certificate and directory of secrets", async () => {
  const { layout, migrate } = await updated(OLDEST);
  await editYaml(layout.tenure, {
    'postgresql.parameters.ssl_cert_file': '/etc/ssl/own.crt',
    'tenure.secrets_dir': '/run/secrets',
  });
  const own = read(layout.tenure);
  await migrate();
  expect(read(layout.tenure)).toBe(own);
});

it('names the directory of the secrets only once there is one, also without a section tenure', async () => {
  const { layout, migrate } = await updated(OLDEST);
  const secrets = read(layout.secretsRecord);
  rmSync(layout.secretsRecord);
  await editYaml(layout.tenure, { tenure: undefined });
  await migrate();
  expect(read(layout.tenure)).not.toContain('secrets_dir');
  writeFileSync(layout.secretsRecord, secrets);
  await migrate();
  expect(read(layout.tenure)).toContain(`\ntenure:\n  secrets_dir: ${layout.secrets}\n`);
});

it('migrates haproxy.cfg again after a return to the former release', async () => {
  const { layout, migrate, texts } = await updated(NEWEST);
  await migrate();
  const migrated = texts();
  copyFileSync(`${layout.haproxy}.before-update`, layout.haproxy);
  await migrate();
  expect(texts()).toEqual(migrated);
});

it('migrates the other files if haproxy.cfg has a conflicting edit, and names that edit once', async () => {
  const { layout, machine, lines, migrate, recorded } = await updated(OLDEST);
  edit(layout.haproxy, /^listen primary$/m, '$&\n    balance first');
  await migrate();
  await migrate();
  expect(recorded()).toEqual(SETTINGS_MIGRATIONS.map(({ number }) => number));
  expect(lines.filter((line) => line.includes('balance first'))).toHaveLength(1);
  expect(await whyNotUpdated(machine)).toContain('balance first');
  expect(existsSync(`${layout.haproxy}.before-update`)).toBe(false);
});

it('migrates haproxy.cfg if main.yml is invalid, and if the record is damaged', async () => {
  const { layout, migrate } = await updated(OLDEST);
  writeFileSync(layout.tenure, 'scope: [\n');
  writeFileSync(layout.migrations, '{"8');
  await expect(migrate()).rejects.toThrow('main.yml is not valid YAML');
  expect(dueRules(read(layout.haproxy))).toEqual([]);
});
