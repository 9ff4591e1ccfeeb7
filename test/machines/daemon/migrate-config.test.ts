/** `migrate-config` and a joining machine's inheritance, on real files without servers. */

import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import type { Tree } from '../../../src/base/objects.ts';
import { withClusterBackup } from '../../../src/config/cluster-backup.ts';
import { effectiveSettings, loadConfig } from '../../../src/config/index.ts';
import { type Facts, nextStep } from '../../../src/ctl/machines/migrate-config/next-step.ts';
import { migrationLines } from '../../../src/ctl/machines/migrate-config/plan-text.ts';
import { editOwnFile } from '../../../src/machines/daemon/edit-file.ts';
import {
  inheritanceOf,
  keepInheritance,
  withInheritance,
} from '../../../src/machines/daemon/inheritance.ts';
import { planMigration, type Unify } from '../../../src/machines/daemon/migration-plan.ts';
import { HBA, readOwnSettings } from '../../../src/machines/daemon/own-settings.ts';
import { type Layout, layoutOf } from '../../../src/machines/layout.ts';
import { writeLocalSecrets } from '../../../src/machines/secrets/files.ts';
import { type Secrets, withChanges } from '../../../src/machines/secrets/secrets.ts';
import { editYaml, machineOf, newPasswords, settingsText } from '../../../src/machines/settings.ts';
import { type Edits, earlierMainFile } from '../earlier-files.ts';

const folder = mkdtempSync(join(tmpdir(), 'tenure-test-'));
afterAll(() => rmSync(folder, { recursive: true }));
writeFileSync(join(folder, 'pass'), 'sesame\n');

const REJECT = 'host all bob all reject';
const backup = (repository = '/backups', ...more: string[]) => [
  'backup:',
  `  repository: ${repository}`,
  `  option_files: {repo1-cipher-pass: ${folder}/pass}`,
  ...more,
];
const EDITED: Edits = {
  hba: ['# Bob has left.', `- ${REJECT} # ticket 7`],
  parameters: ['TimeZone: Asia/Tokyo', 'auto_explain.log_analyze: on', 'max_connections: 500'],
  tenure: backup(),
};

class Files {
  config: Tree = { ttl: 30 };
  secrets: Secrets = [];
  readonly layouts = new Map<string, Layout>();

  constructor(...edits: Edits[]) {
    for (const [index, edit] of edits.entries()) {
      const layout = layoutOf(mkdtempSync(join(folder, 'db')));
      const roles = { superuser: 'postgres', replication: 'replicator', rewind: 'rewinder' };
      const machine = machineOf(layout, {
        scope: 'shop',
        name: `db${index + 1}`,
        address: `127.0.0.${index + 1}`,
        first: index === 0,
        witness: false,
        memory_bytes: 2 ** 28,
        peers: [],
        etcd3: { hosts: ['127.0.0.1:2379'], protocol: 'https' },
        cluster: {
          port_offset: 0,
          certificate_seconds: 60,
          own_etcd: true,
          pgbouncer: false,
          roles,
        },
      });
      mkdirSync(layout.etc, { recursive: true });
      writeFileSync(layout.machine, settingsText(machine));
      writeFileSync(layout.tenure, earlierMainFile(machine, newPasswords(), edit));
      this.layouts.set(machine.name, layout);
    }
  }

  layout(name: string): Layout {
    return this.layouts.get(name) as Layout;
  }

  async facts(): Promise<Facts> {
    const machines = await Promise.all(
      [...this.layouts].map(async ([name, layout]) => ({
        name,
        ...(await readOwnSettings(layout)),
      })),
    );
    const daemons = new Map(
      machines.map(({ name, fileKeys }) => [
        name,
        { revision: 1, ownKeys: fileKeys, pendingRestart: false },
      ]),
    );
    return {
      config: this.config,
      secrets: this.secrets,
      revision: 1,
      machines,
      daemons,
      problems: [],
    };
  }

  inForce() {
    return [...this.layouts.values()].map(({ tenure }) => {
      const config = withClusterBackup(loadConfig(tenure, {}).config, this.config);
      const { server } = effectiveSettings(config, this.config, { allMembersRunTenure: true });
      return { ...server, backup: { ...config.tenure.backup, option_files: null } };
    });
  }

  async text(...unify: Unify[]): Promise<string> {
    const facts = await this.facts();
    return migrationLines(facts, planMigration(facts, unify), unify).join('\n');
  }

  /** Each step starts from the files alone, as after a kill. */
  async migrate(...unify: Unify[]): Promise<void> {
    const before = this.inForce();
    for (let steps = 0; steps < 10; steps++) {
      const step = nextStep(await this.facts(), unify);
      if (step.kind === 'done') return;
      if (step.kind !== 'act') throw new Error(step.why);
      const { action } = step;
      if (action.do === 'storeConfig') this.config = action.config;
      else if (action.do === 'editFile')
        await editOwnFile(this.layout(action.name), action.edit, this.config);
      else {
        this.secrets = withChanges(this.secrets, action.secrets, 1);
        for (const layout of this.layouts.values()) {
          await editYaml(layout.tenure, { 'tenure.secrets_dir': layout.secrets });
          await writeLocalSecrets(layout, this.secrets);
        }
      }
      if (unify.length === 0) expect(this.inForce()).toEqual(before);
    }
    throw new Error('the migration does not end');
  }
}

it('moves what is shared, and keeps the comments and the old file', async () => {
  const files = new Files(EDITED, EDITED);
  expect(await files.text()).not.toContain('sesame');
  await files.migrate();
  expect(files.config).toEqual({
    ttl: 30,
    postgresql: {
      pg_hba: expect.arrayContaining([REJECT]),
      parameters: { timezone: 'Asia/Tokyo', 'auto_explain.log_analyze': 'on' },
    },
    tenure: { pgbouncer: false, backup: { repository: '/backups' } },
  });
  expect(files.secrets).toMatchObject([{ name: 'repo1-cipher-pass', value: 'sesame' }]);
  expect((await files.facts()).machines.map(({ values }) => values)).toEqual([{}, {}]);
  const { tenure, etc } = files.layout('db2');
  expect(readFileSync(tenure, 'utf8')).toMatch(/max_connections: 500.*# Bob has left.*# ticket 7/s);
  const copy = readdirSync(etc).find((name) => name.startsWith('main.yml.before-'));
  expect(readFileSync(join(etc, String(copy)), 'utf8')).toContain(REJECT);
});

it.each<[string, Edits]>([
  ['no edits', {}],
  ['other values', { ...EDITED, hba: [], parameters: ['timezone: UTC', 'jit: off'] }],
  ['another repository', { ...EDITED, tenure: backup('/other') }],
  ['another retention', { ...EDITED, tenure: backup('/backups', '  retention: 9') }],
])('changes no setting when one machine has %s, until --unify', async (_what, edits) => {
  const files = new Files(edits, EDITED, EDITED);
  await files.migrate();
  expect(await files.text()).toContain('migrate-config --unify');
  await files.migrate(
    ...[HBA, 'postgresql.parameters', 'tenure.backup'].map((key) => ({ key, member: 'db2' })),
  );
  expect((await files.facts()).machines.map(({ values }) => values)).toEqual([{}, {}, {}]);
  expect(files.inForce()[0]).toMatchObject({
    pgHba: expect.arrayContaining([REJECT]),
    parameters: { timezone: 'Asia/Tokyo' },
    backup: { repository: '/backups' },
  });
});

it('shows as staying only the values that stay', async () => {
  const edits = (value: string): Edits => ({ parameters: [`timezone: ${value}`] });
  const text = await new Files(edits('Asia/Tokyo'), edits('Asia/Tokyo'), edits('UTC')).text();
  const [moves, stays] = text.split('Stays in main.yml as an override');
  expect(moves).toContain('timezone: Asia/Tokyo');
  expect(stays).toContain('db3: UTC');
  expect(stays).not.toContain('Asia/Tokyo');
});

it('does not put in force a value of /config that the files have overridden', async () => {
  const files = new Files({}, {});
  files.config = { postgresql: { parameters: { work_mem: '64MB' } } };
  await files.migrate();
  expect(await files.text()).toMatch(/db1, db2: 4MB\n +the cluster: 64MB/);
  await files.migrate({ key: 'postgresql.parameters.work_mem' });
  expect(files.inForce().map(({ parameters }) => parameters.work_mem)).toEqual(['64MB', '64MB']);
});

it('leaves a value with a password in the files, and passes it to a joining machine', async () => {
  const edits = {
    hba: ['- host all eve all ldap ldapbindpasswd=sesame'],
    parameters: ['archive_command: AWS_SECRET_ACCESS_KEY=sesame push %p'],
  };
  const files = new Files(edits, edits);
  await files.migrate();
  expect(JSON.stringify(files.config) + (await files.text())).not.toContain('sesame');
  expect(Object.keys(inheritanceOf((await files.facts()).machines, {}).values)).toHaveLength(2);
});

it.each<[Unify, RegExp]>([
  [{ key: 'tenure.backup', member: 'db2' }, /db2 has no tenure.backup/],
  [{ key: 'tenure.backup' }, /the cluster has no value/],
  [{ key: HBA, member: 'db9' }, /no database machine db9/],
  [{ key: 'ttl' }, /but not ttl/],
])('refuses --unify with %o', async (unify, cause) => {
  await expect(new Files(EDITED, {}).migrate(unify)).rejects.toThrow(cause);
});

it('edits no file before the daemons have the new /config, and reloads one that lags behind its file', async () => {
  const files = new Files(EDITED, {});
  const edit = { shared: [HBA], defaults: [], dropped: [] };
  await expect(editOwnFile(files.layout('db1'), edit, {})).rejects.toThrow(/pgHba would change/);
  files.config = planMigration(await files.facts(), []).config;
  const facts = await files.facts();
  expect(nextStep({ ...facts, revision: 2 }, []).why).toMatch(/Waiting for db1/);
  expect(nextStep({ ...facts, daemons: new Map() }, []).why).toMatch(/Reloading/);
});

it('gives a joining machine the stricter rules and the backups, but no deliberate override', async () => {
  const { machines } = await new Files({}, EDITED).facts();
  const { values, warnings } = inheritanceOf(machines, {});
  expect(values).toEqual({
    [HBA]: expect.arrayContaining([REJECT]),
    'tenure.backup.repository': '/backups',
    'tenure.backup.secret.repo1-cipher-pass': 'sesame',
  });
  expect(warnings[1]).toContain('postgresql.parameters.timezone (on db2)');
  const single = await new Files({ parameters: ['jit: off'] }).facts();
  expect(inheritanceOf(single.machines, { [HBA]: [REJECT] }).values).toEqual({});
});

it("drops the repository of init's options", async () => {
  const layout = new Files(EDITED).layout('db1');
  const text = readFileSync(layout.tenure, 'utf8');
  mkdirSync(layout.lib, { recursive: true });
  await keepInheritance(layout, { values: {}, warnings: [] });
  expect(await withInheritance(layout, text)).not.toContain('/backups');
});
