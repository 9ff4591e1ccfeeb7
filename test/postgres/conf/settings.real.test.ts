/** Invalid settings, and ALTER SYSTEM overrides of Tenure's settings. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import type { ServerSettings } from '../../../src/postgres/postgres.ts';
import { binDir, guarantee } from '../../support/lab/index.ts';
import {
  granted,
  type Node,
  never,
  noProgress,
  PostgresLab,
  primary,
  settings,
  standby,
  until,
} from '../lab.ts';

const lab = new PostgresLab();
afterAll(async () => await lab.close());

class LaterClock extends RealClock {
  aheadMs = 0;

  override now(): number {
    return super.now() + this.aheadMs;
  }
}

/** Repeats the call as the HA loop does, until validation is complete. */
async function configure({ postgres }: Node, wanted: ServerSettings): Promise<void> {
  const applied = (): Promise<boolean> =>
    postgres.configure(wanted).then(
      () => true,
      () => false,
    );
  await until('the settings to be applied', applied, 60_000);
}

const WRONG = {
  no_such_setting: '1',
  work_mem: 'lots',
  deadlock_timeout: '-7',
  wal_sync_method: 'by_hand',
  password_encryption: 'md5',
  'my.own': 'kept',
};

test('invalid settings are omitted with a warning, and the others apply', async () => {
  const node = await primary(lab, 'a');
  const shown = async (name: string): Promise<unknown> =>
    (await lab.ask(node, `SHOW ${name}`))[0]?.[name];
  const conf = (): string => readFileSync(join(node.dataDir, 'postgresql.conf'), 'utf8');
  await configure(node, settings({ parameters: WRONG, recoveryConf: { restore_command: 'true' } }));
  expect(node.said.filter((line) => line.includes('is ignored')).sort()).toEqual([
    expect.stringMatching(/^warning: .*deadlock_timeout is ignored.*valid range/),
    expect.stringMatching(/^warning: .*no_such_setting is ignored.*unrecognized/),
    expect.stringMatching(/^warning: .*wal_sync_method is ignored/),
    expect.stringMatching(/^warning: .*work_mem is ignored/),
  ]);
  expect(conf()).not.toMatch(/no_such_setting|'lots'|by_hand/);
  expect(conf()).toContain("my.own = 'kept'");
  await node.postgres.stop('fast', { becomeStandby: false, timeoutMs: 20_000 });
  await guarantee('no recovery', () =>
    node.postgres.start('primary', null, 20_000, noProgress, never),
  );
  expect(await shown('password_encryption')).toBe('md5');
  expect(await shown('work_mem')).toBe('4MB');
});

test("ALTER SYSTEM changes neither cluster-wide settings nor a standby's upstream", async () => {
  const node = await primary(lab, 'b');
  await lab.ask(node, 'ALTER SYSTEM SET max_connections = 77');
  await lab.ask(node, "ALTER SYSTEM SET wal_level = 'minimal'");
  await lab.ask(node, 'ALTER SYSTEM SET port = 1');
  await lab.ask(node, "ALTER SYSTEM SET primary_conninfo = 'host=elsewhere'");
  await lab.ask(node, "ALTER SYSTEM SET work_mem = '9MB'");
  await node.postgres.configure(settings({ parameters: { work_mem: '5MB' } }));
  await node.postgres.stop('fast', { becomeStandby: false, timeoutMs: 20_000 });
  await guarantee('no recovery', () =>
    node.postgres.start('primary', null, 20_000, noProgress, never),
  );
  const [row] = await lab.ask(
    node,
    `SELECT current_setting('max_connections') AS connections, current_setting('wal_level') AS level,
      current_setting('port') AS port, current_setting('primary_conninfo') AS conninfo,
      current_setting('work_mem') AS memory`,
  );
  // The administrator may override a local setting, which is logged.
  expect(row).toEqual({
    connections: '40',
    level: 'replica',
    port: String(node.port),
    conninfo: '',
    memory: '9MB',
  });
  expect(node.said.filter((line) => line.includes('postgresql.auto.conf'))).toEqual([
    expect.stringMatching(/^warning: .*work_mem.*9MB.*overrides/),
  ]);
});

test('ALTER SYSTEM of a setting on the command line asks for no restart, and is warned of once', async () => {
  const node = await primary(lab, 'ignored');
  const pending = async (name: string): Promise<unknown> => {
    await until(`PostgreSQL flags ${name}`, async () => {
      await lab.ask(node, 'SELECT pg_reload_conf()');
      await node.postgres.observe({ searchWalEnd: false });
      return node.said.some((line) => line.includes(`${name}: ALTER SYSTEM has no effect`));
    });
    const { sql } = await node.postgres.observe({ searchWalEnd: false });
    return sql.known && sql.value.pendingRestart;
  };
  await lab.ask(node, 'ALTER SYSTEM SET port = 1');
  await lab.ask(node, 'ALTER SYSTEM SET max_connections = 77');
  expect(await pending('max_connections')).toEqual([]);
  expect(node.said.filter((line) => /max_connections.*edit-config/.test(line))).toHaveLength(1);
  await node.postgres.configure(settings({ parameters: { max_connections: '50' } }));
  expect(await pending('max_connections')).toEqual([
    { name: 'max_connections', oldValue: '40', newValue: '50' },
  ]);
});

test("a standby validates the primary's settings, so a promotion needs no dry run", async () => {
  const a = await primary(lab, 'c');
  const b = await standby(lab, 'd', a);
  const byRole = {
    primary: {
      parameters: { work_mem: 'lots', log_min_messages: 'info' },
      pgHba: null,
      pgIdent: null,
    },
    replica: { parameters: {}, pgHba: null, pgIdent: null },
  };
  await configure(b, settings({ byRole }));
  expect(b.said.filter((line) => line.includes('is ignored'))).toEqual([
    expect.stringMatching(/work_mem is ignored/),
  ]);
  await a.postgres.stop('immediate', { becomeStandby: false, timeoutMs: 20_000 });
  await guarantee('no recovery', () => b.postgres.promote(null, 20_000, granted));
  const conf = readFileSync(join(b.dataDir, 'postgresql.conf'), 'utf8');
  expect(conf).toContain("log_min_messages = 'info'");
  expect(conf).not.toContain("'lots'");
  await b.postgres.stop('fast', { becomeStandby: false, timeoutMs: 20_000 });
  await guarantee('no recovery', () =>
    b.postgres.start('primary', null, 20_000, noProgress, never),
  );
});

test('settings whose validation did not complete are validated later', async () => {
  const dumb = join(lab.folder, 'dumb');
  const postgres = join(lab.folder, 'postgres.sh');
  const real = join(binDir(), 'postgres');
  // The dry run is killed by a signal.
  writeFileSync(
    postgres,
    `#!/bin/sh\n[ "$1" != -C ] || [ ! -e ${dumb} ] || kill -9 $$\nexec ${real} "$@"\n`,
    { mode: 0o755 },
  );
  const later = new LaterClock();
  const node = await lab.node('e', { binNames: { postgres }, clock: later });
  await node.postgres.configure(settings());
  await node.postgres.bootstrap(noProgress, never);
  const left = (): number => node.said.filter((line) => line.includes('is ignored')).length;
  const conf = (): string => readFileSync(join(node.dataDir, 'postgresql.conf'), 'utf8');
  const wrong = settings({ parameters: { work_mem: 'lots' } });
  writeFileSync(dumb, '');
  await node.postgres.configure(wrong);
  expect(node.said.join('\n')).toContain('could not validate the settings');
  expect(conf()).toContain("'lots'");
  rmSync(dumb);
  // The retry is delayed, because the HA cycle waits for it.
  expect(node.postgres.needsValidation).toBe(false);
  later.aheadMs = 20_000;
  expect(node.postgres.needsValidation).toBe(true);
  await configure(node, structuredClone(wrong));
  expect([left(), node.postgres.needsValidation]).toEqual([1, false]);
  expect(conf()).not.toContain("'lots'");
});
