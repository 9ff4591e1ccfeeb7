import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { clock } from '../../../src/base/clock.ts';
import { systemOf } from '../../../src/base/packages.ts';
import { setFilesAside } from '../../../src/ctl/machines/leave/files.ts';
import { setFormerDataAside } from '../../../src/ctl/machines/leave/former-data.ts';
import { writeLeaveRecord } from '../../../src/ctl/machines/leave/record.ts';
import { dataDirFrom } from '../../../src/ctl/machines/setup/data-directory.ts';
import type { EtcdState } from '../../../src/machines/etcd/membership.ts';
import { leaderDuringRestart, whyEtcdMustRun } from '../../../src/machines/etcd/restart-rules.ts';
import { layoutOf } from '../../../src/machines/layout.ts';
import { poolerEdits, withPgBouncerRule } from '../../../src/machines/pgbouncer/setting.ts';
import type { Machine } from '../../../src/machines/settings.ts';
import { packagedBinDirs } from '../../../src/postgres/exec/tools.ts';
import { requirementProblems } from '../../../src/postgres/requirements/check.ts';
import { moduleAdvice } from '../../../src/postgres/requirements/packages.ts';
import { requirementsSchema } from '../../../src/postgres/requirements/read.ts';

function folderWith(...files: string[]): string {
  const root = mkdtempSync(join(tmpdir(), 'tenure-services-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const file of files) {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, file), 'kept');
  }
  return root;
}

/** `a` leads. A suffix marks a learner (`?`), or a member that is down (`!`). */
function etcd(members: string, primary = 'b'): EtcdState {
  const peers = members
    .split(' ')
    .map(([id = '', mark]) => ({ id, address: id, learner: mark === '?', healthy: mark !== '!' }));
  const machines = peers.map(({ address }) => ({ address, witness: false, ready: false }));
  return { members: peers, leaderId: 'a', machines, removed: [], primary };
}

describe("a restart of etcd's member", () => {
  it.each([
    ['a b c', 'a', 30, true],
    ['a b c!', 'b', 30, false],
    ['a b c!', 'c', 30, true],
    ['a b c?', 'b', 30, false],
    ['a b?', 'a', 30, true],
    ['a b?', 'a', 10, false],
    ['a b?', 'b', 10, true],
  ])('among %s, of %s, with a ttl of %i is allowed: %s', (members, own, ttl, allowed) => {
    expect(whyEtcdMustRun(etcd(members), own, ttl) === null).toBe(allowed);
  });

  it("moves the leadership, but not to the primary's machine", () => {
    expect(['a', 'b'].map((own) => leaderDuringRestart(etcd('a b c'), own)?.id)).toEqual([
      'c',
      undefined,
    ]);
  });
});

describe('tenure.pgbouncer', () => {
  it("keeps the operator's poolers and their password", () => {
    const [other, own] = ['postgresql://me@far:1/', 'postgresql://tenure_pgbouncer:secret@db1:1/'];
    expect(poolerEdits({ poolers: [other] }, [own.replace(':secret', '')], 'secret')).toEqual({
      'tenure.poolers': [other, own],
    });
    expect(poolerEdits({ poolers: [other, own] }, [], 'secret')).toEqual({
      'tenure.poolers': [other],
    });
  });

  it('adds a pg_hba rule once, and only where one is needed', () => {
    const rules = withPgBouncerRule(['host all all all reject']);
    expect(rules).toEqual([
      'hostssl all tenure_pgbouncer all scram-sha-256',
      'host all all all reject',
    ]);
    for (const enough of [rules, ['hostssl all all all scram-sha-256'], undefined])
      expect(withPgBouncerRule(enough)).toBeNull();
  });
});

describe('other systems', () => {
  it.each([
    ['ID=ubuntu\nID_LIKE=debian', 'pg_cron', 'apt install postgresql-17-cron'],
    ['ID="rocky"\nID_LIKE="rhel centos fedora"', 'hstore', 'dnf install postgresql17-contrib'],
    ['ID=arch', 'vector', "install the equivalent of Debian's package postgresql-17-pgvector"],
  ])('get their own advice: %j', (release, name, advice) => {
    expect(moduleAdvice(name, 17, systemOf(release))).toBe(advice);
  });

  it('may have PostgreSQL in /usr/pgsql-N', () => {
    const usr = folderWith('pgsql-17/bin/postgres', 'lib/postgresql/15/bin/postgres');
    expect(packagedBinDirs(null, usr)).toEqual([
      `${usr}/pgsql-17/bin`,
      `${usr}/lib/postgresql/15/bin`,
    ]);
    expect(packagedBinDirs(17, usr)).toEqual([`${usr}/pgsql-17/bin`]);
  });

  it('may have a PostgreSQL without ICU', async () => {
    const installation = { binDir: folderWith('postgres'), version: 17, clock };
    expect(
      await requirementProblems(requirementsSchema.parse({ icu: true }), installation),
    ).toEqual([expect.stringContaining('without ICU')]);
  });
});

describe('--data-dir', () => {
  it.each(['', 'data', '/', '/a b', '/a\n[Service]', '/var/lib/tenure/data'])(
    'refuses %j',
    (path) => {
      expect(() => dataDirFrom(path, layoutOf('/'), 'shop')).toThrow('--data-dir');
    },
  );

  it('takes a subdirectory of a mount point', () => {
    expect(dataDirFrom('/dev/shm', layoutOf('/'), 'shop')).toBe('/dev/shm/shop');
  });
});

it('leave and a later join set files aside, also when they are repeated', async () => {
  const data = 'var/lib/postgresql/shop';
  const root = folderWith(
    'etc/tenure/main.yml',
    'etc/tenure/other.yml',
    'var/lib/tenure/etcd/db',
    `${data}.upgrade/15/base`,
    `${data}.rejoin-site/base`,
    'fast/PG_17/1',
  );
  const [layout, dataDir] = [layoutOf(root), join(root, data)];
  mkdirSync(join(dataDir, 'pg_tblspc'), { recursive: true });
  symlinkSync(join(root, 'fast'), join(dataDir, 'pg_tblspc/1'));
  writeFileSync(
    join(dataDir, 'postgresql.conf'),
    `archive_command = 'push'\nident_file = '${dataDir}/ident'\n`,
  );
  const server = { dataDir, configDir: dataDir, stateDir: `${dataDir}.tenure`, binDir: '' };
  const record = {
    name: 'db1',
    scope: 'shop',
    standing: 'last',
    ownEtcd: true,
    aside: 'aside-1',
    server,
    finished: true,
  } as const;
  for (const _run of [1, 2]) await setFilesAside(layout, record);
  for (const _run of [1, 2]) {
    await writeLeaveRecord(layout, record);
    await setFormerDataAside({ layout, scope: 'shop' } as Machine, () => undefined);
  }
  const kept = [
    'etc/tenure/aside-1/main.yml',
    'etc/tenure/other.yml',
    'var/lib/tenure/aside-1/etcd/db',
    `${data}.upgrade.aside-1/15/base`,
    `${data}.rejoin-site.aside-1/base`,
    `${data}.aside-1/pg_tblspc/1/PG_17/1`,
  ];
  expect([...kept, data, 'fast/PG_17'].filter((one) => existsSync(join(root, one)))).toEqual(kept);
  expect(readFileSync(`${dataDir}.aside-1/postgresql.conf`, 'utf8')).toContain(
    `\n# archive_command = 'push'\nident_file = '${dataDir}.aside-1/ident'\n`,
  );
});
