/** What the local server is told: settings by role, methods, slots; out of file and `/config`. */
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import {
  ConfigError,
  effectiveSettings,
  loadConfig,
  postgresOptions,
} from '../../src/config/index.ts';
import { file, MINIMAL } from './files.ts';

const alone = { allMembersRunTenure: true };

function effective(local: string, dynamic: Readonly<Record<string, unknown>> = {}) {
  const { config } = loadConfig(file(`${MINIMAL}${local}`), {});
  return effectiveSettings(config, dynamic, alone);
}

function faults(local: string): readonly string[] {
  try {
    loadConfig(file(`${MINIMAL}${local}`), {});
  } catch (error) {
    if (error instanceof ConfigError) return error.lines;
    throw error;
  }
  return [];
}

describe('settings by role', () => {
  it('lie over /config, the file over both, and not over what all members share', () => {
    const { server, warnings } = effective(
      `  parameters_replica: {work_mem: 1MB, max_connections: 5, synchronous_standby_names: x}
  pg_hba_primary: [local all all peer]
`,
      {
        postgresql: {
          parameters_replica: { work_mem: '9MB', hot_standby_feedback: true },
          pg_ident_replica: ['map a b'],
        },
      },
    );
    expect(server.byRole).toEqual({
      primary: { parameters: {}, pgHba: ['local all all peer'], pgIdent: null },
      replica: {
        parameters: { work_mem: '1MB', hot_standby_feedback: 'on' },
        pgHba: null,
        pgIdent: ['map a b'],
      },
    });
    expect(warnings).toEqual([
      'postgresql.parameters_replica.max_connections is ignored: it cannot differ by role; set it in postgresql.parameters',
      'postgresql.parameters_replica.synchronous_standby_names is ignored: it cannot differ by role; set it in postgresql.parameters',
    ]);
  });

  it.each(['pg_hba', 'pg_ident'])('%s: an empty list counts as not set', (key) => {
    const empty = { [key]: [], [`${key}_primary`]: [], [`${key}_replica`]: [] };
    const local = Object.keys(empty).map((name) => `  ${name}: []\n`);
    const { server, warnings } = effective(local.join(''), { postgresql: empty });
    const files = { pgHba: null, pgIdent: null };
    expect(server).toMatchObject({ ...files, byRole: { primary: files, replica: files } });
    expect(warnings).toEqual([]);
    const shared = effective(local.join(''), { postgresql: { [key]: ['all'] } });
    expect(Object.values(shared.server)).toContainEqual(['all']);
  });

  it('of a standby leader apply only in a standby cluster', () => {
    const postgresql = { parameters_standby_leader: { work_mem: '1MB' } };
    expect(effective('', { postgresql }).server.standbyLeader).toBeUndefined();
    const { server } = effective('', { postgresql, standby_cluster: { host: 'remote' } });
    expect(server.standbyLeader?.parameters).toEqual({ work_mem: '1MB' });
  });
});

describe('methods', () => {
  const METHODS = `  create_replica_methods: [pgbackrest, basebackup]
  pgbackrest:
    command: /usr/bin/pgbackrest --stanza=demo restore
    keep_data: True
    no_params: True
    threads: 4
  basebackup: [{max-rate: 100M}, {pgdata: /x}]
  rewind: [{restore-target-wal: true}]
`;

  it('to make a replica come with their sections', () => {
    const { server, warnings } = effective(METHODS);
    expect(server.replicaCreation).toEqual({
      replicaMethods: [
        {
          name: 'pgbackrest',
          command: '/usr/bin/pgbackrest --stanza=demo restore',
          options: { threads: '4' },
          noParameters: true,
          keepData: true,
        },
        'basebackup',
      ],
      basebackup: [{ 'max-rate': '100M' }],
      rewind: ['restore-target-wal'],
    });
    expect(warnings).toEqual([
      'postgresql.basebackup: pgdata is ignored: the daemon controls this option',
    ]);
    expect(loadConfig(file(`${MINIMAL}${METHODS}`), {}).warnings).toEqual([]);
  });

  it('may come from /config', () => {
    const postgresql = parse(`p:\n${METHODS}`) as { p: Record<string, unknown> };
    const { server } = effective('', { postgresql: postgresql.p });
    expect(server.replicaCreation?.replicaMethods).toHaveLength(2);
    expect(server.replicaCreation?.replicaMethods[0]).toMatchObject({
      name: 'pgbackrest',
      keepData: true,
    });
  });

  it.each([
    ['no_leader: 1', true],
    ['no_master: on', true],
    ['no_leader: 0', undefined],
  ])('with %s run without a leader: %s', (key, wanted) => {
    const found = effective(`  create_replica_methods: [wal_e]\n  wal_e: {${key}}\n`);
    expect(found.warnings).toEqual([]);
    expect(found.settings.clonesWithoutLeader).toBe(wanted);
  });

  it('that make the cluster have to say how', () => {
    expect(faults('bootstrap: {method: restore}\n')).toEqual([
      'bootstrap.restore: required but not set, allowed: a map with a command',
    ]);
    expect(
      faults('bootstrap: {method: restore, restore: {no_params: 3, recovery_conf: x}}\n'),
    ).toEqual([
      'bootstrap.restore.command: required but not set, allowed: a command line',
      'bootstrap.restore.no_params: found 3, allowed: on, off, true, false, yes, no, 1 or 0',
      'bootstrap.restore.recovery_conf: found "x", allowed: a map of settings',
    ]);
    const { config } = loadConfig(
      file(
        `${MINIMAL}bootstrap: {method: restore, restore: {command: /r, target: 3, recovery_conf: {Restore_Command: cp, recovery_target_inclusive: off}}}\n`,
      ),
      {},
    );
    expect(postgresOptions(config).bootstrapMethod).toEqual({
      program: {
        name: 'restore',
        command: '/r',
        options: { target: '3' },
        noParameters: false,
        keepData: false,
      },
      recoveryConf: { restore_command: 'cp', recovery_target_inclusive: 'off' },
      keepRecoveryConf: false,
    });
  });
});

describe('permanent slots', () => {
  it('come from the first map that has any', () => {
    const { settings, warnings } = effective('', {
      permanent_slots: {},
      slots: {
        a: { type: 'physical' },
        b: 1,
        c: { type: 'logical' },
        d: { cluster_type: 'standby' },
      },
      ignore_slots: [{ name: 'x', type: 'physical' }, { plugin: 'pgoutput' }],
    });
    expect(settings.permanentSlots).toEqual(['a', 'b']);
    expect(settings.ignoreSlots).toEqual([
      { name: 'x', type: 'physical', logicalOnly: false },
      { name: null, type: null, logicalOnly: true, plugin: 'pgoutput' },
    ]);
    expect(warnings).toEqual([
      '/config slots.c is ignored: a logical slot needs a database and a plugin',
    ]);
  });

  it('turn hot_standby_feedback on where logical ones are copied', () => {
    const slots = { cdc: { database: 'app', plugin: 'pgoutput' } };
    expect(effective('', { slots }).server).toMatchObject({
      parameters: { hot_standby_feedback: 'on' },
      copiedSlots: [{ name: 'cdc', ...slots.cdc }],
    });
    expect(effective('tags: {nofailover: true}\n', { slots }).server.parameters).toEqual({});
  });

  it('follow cluster_type in a standby cluster', () => {
    const slots = { a: { cluster_type: 'primary' }, b: { cluster_type: 'standby' } };
    const { settings } = effective('', { slots, standby_cluster: { port: 5432 } });
    expect(settings).toMatchObject({ permanentSlots: ['b'], inapplicableSlots: ['a'] });
  });

  it('are the only ones kept with drop_unknown_slots, unless ignore_slots is malformed', () => {
    const local = 'tenure: {drop_unknown_slots: true}\n';
    expect(effective(local, {}).settings.dropUnknownSlots).toBe(true);
    const malformed = { ignore_slots: [{ name: 'a' }, 'b'] };
    expect(effective(local, malformed).settings.dropUnknownSlots).toBeUndefined();
  });

  it("include the consumers' own, unless the operator has chosen otherwise", () => {
    const keeps = (local: string, tenure: Record<string, boolean>) =>
      effective(local, { tenure }).settings.keepsConsumerSlots;
    const dropping = 'tenure: {drop_unknown_slots: true}\n';
    expect(keeps('', {})).toBe(true);
    expect(keeps('', { keep_logical_slots: false })).toBeUndefined();
    expect(keeps(dropping, {})).toBeUndefined();
    expect(keeps(dropping, { keep_logical_slots: true })).toBe(true);
  });

  it('have names that PostgreSQL takes', () => {
    const path = file(`${MINIMAL}bootstrap: {dcs: {slots: {My-Slot: 1}}}\n`);
    expect(loadConfig(path, {}).warnings).toEqual([
      'bootstrap.dcs.slots.My-Slot: found 1, allowed: a map from slot name ([a-z0-9_], at most 63 characters) to {type: physical} or {type: logical, database, plugin}; the value is ignored',
    ]);
  });
});

it('costs one entry of a map, not all that a running server is set to', () => {
  const parameters = { archive_command: 'a %p', pg_stat_statements: { max: 1 }, work_mem: '1MB' };
  const { server, warnings } = effective('', { postgresql: { parameters } });
  expect(server.parameters).toEqual({ archive_command: 'a %p', work_mem: '1MB' });
  expect(warnings).toEqual([
    '/config postgresql.parameters.pg_stat_statements: found a map, allowed: text, a number or on/off; the value is ignored',
  ]);
  // One refusal less would let somebody in.
  const rules = ['host all x all reject', {}, 'host all all all md5'];
  expect(effective('', { postgresql: { pg_hba: rules } }).server.pgHba).toBeNull();
  const slots = { 'Not-one': { type: 'physical' }, one: { type: 'physical' } };
  expect(effective('', { slots }).settings.permanentSlots).toEqual(['one']);
});

it('takes recovery settings also from parameters, as Patroni does since PostgreSQL 12', () => {
  const { server, warnings } = effective('  parameters: {archive_cleanup_command: own}\n', {
    postgresql: {
      parameters: { restore_command: 'get %f %p', recovery_target_timeline: 'latest' },
      recovery_conf: { restore_command: 'former', recovery_min_apply_delay: '1h' },
    },
  });
  expect(warnings).toEqual([]);
  expect(server.recoveryConf).toEqual({
    restore_command: 'get %f %p',
    recovery_min_apply_delay: '1h',
    archive_cleanup_command: 'own',
  });
});

it('publishes tags in the order and with the quotes of the file, but booleans as booleans', () => {
  const { tags } = effective(
    'tags: {zone: a, sync_priority: 3, failover_priority: "2", nofailover: "false", nostream: off}\n',
  ).settings;
  expect(JSON.stringify(tags.raw)).toBe(
    '{"zone":"a","sync_priority":3,"failover_priority":"2","nofailover":false}',
  );
  expect(tags).toMatchObject({ failoverPriority: 2, nofailover: false });
});
