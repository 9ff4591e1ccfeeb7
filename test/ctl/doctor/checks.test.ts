/** Each check on its fault, and on the nearest case that is none. */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { NEWEST_VERSION } from '../../../src/base/program-versions.ts';
import { examine } from '../../../src/health/examine.ts';
import { parseRules } from '../../../src/postgres/diagnostics/hba-rules.ts';
import type { SlotStatus } from '../../../src/protocol/cluster-status.ts';
import type {
  ArchiveFacts,
  CopyFacts,
  LoginAttempt,
  ServerSetting,
} from '../../../src/protocol/diagnostics.ts';
import { NO_REPORT_YET } from '../../../src/protocol/problem-texts.ts';
import { ADVICE, CHANGES_NOTHING } from '../../health/typed-remedies.ts';
import {
  type Changes,
  CLIENTS,
  diagnostics,
  endpoint,
  factsWith,
  known,
  login,
  STANDBYS,
  setting,
  UNKNOWN,
} from './facts.ts';

/** `text` is a part of a problem or a remedy. */
type Row = readonly [name: string, changes: Changes, results: string, text?: string];

const nofailover = { tags: { nofailover: true } };
const settings = (value: Record<string, ServerSetting>) => ({ settings: { value } });
const logins = (more: Partial<LoginAttempt>) => ({ logins: known([login(more)]) });
const rules = (lines: string[], changesOnPromotion = false) => ({
  hba: { value: { rules: parseRules(lines), changesOnPromotion } },
});
const archive = (value: Partial<ArchiveFacts>) => ({ archive: { value } });
const etcd = (patch: Parameters<typeof endpoint>[0]) => ({ etcd: [endpoint(patch)] });
const dates = (notAfter: string, notBefore = '2030-01-01') => ({
  setting: 'etcd3.cert',
  notBefore,
  notAfter,
});
const slot = (name: string, retainedBytes: number | null, more?: Partial<SlotStatus>): Changes => ({
  primary: {
    server: {
      slots: [{ name, retainedBytes, type: 'physical', active: false, lost: false, ...more }],
    },
  },
});
const mismatch = {
  collations: { value: { mismatches: [{ database: 'app', recorded: '2.31', actual: '2.36' }] } },
};
const lacks = (advice: string | null) => ({
  software: known({
    missing: [
      { what: 'the extension vector', problem: 'the extension vector is not installed', advice },
    ],
    unknown: [],
    unlogged: { count: 0, names: [] },
  }),
});
const FOREIGN = { path: '/data/a copy', directory: false, owned: false, readable: true };
const copies = (value: Partial<CopyFacts>) => ({
  n2: { copies: known({ user: 'postgres', inaccessible: [], failedPrograms: [], ...value }) },
});
const at = '2030-05-31T23:59:00.000Z';
const windows = (...ranges: [string, string][]): Changes => ({
  status: {
    backup: {
      last: { label: 'b', at },
      verified: { label: 'b', at, verifiedAt: at },
      backupError: null,
      verificationError: null,
      recovery: {
        checkedAt: at,
        restorable: true,
        faults: [],
        windows: ranges.map(([fromLsn, toLsn]) => ({ from: at, to: at, fromLsn, toLsn })),
      },
    },
  },
});
const gap = archive({
  needed: [[1, 0, 0x50]],
  archived: [
    [1, 0, 0x10],
    [1, 0x30, 0x40],
  ],
});
const off = setting('off');

const TABLE: Record<string, readonly Row[]> = {
  failover: [
    [
      'a standby that does not start',
      { standby: { server: null, state: 'start failed' } },
      'warning failover.member-down n2, unchecked slots n2, unchecked archive n2, unchecked connections n2',
      'reinit demo n2 --force',
    ],
    [
      'a refused query',
      { n2: { refusals: [{ what: 'pg_hba', sqlState: '42501', error: 'permission denied' }] } },
      'error failover.check-refused n2',
      'permission denied (SQLSTATE 42501)',
    ],
    [
      'a login without an answer',
      {
        standby: {
          resources: { failedLogin: { user: 'u', sqlState: null, error: 'no answer in 30000 ms' } },
        },
      },
      'warning failover.logins-fail n2',
    ],
    ['healthy', {}, ''],
    [
      'no leader',
      { facts: { leader: known(null) } },
      'error failover.no-leader, unchecked archive',
    ],
    [
      'no candidate',
      { status: { failoverCandidate: null }, standby: nofailover },
      'error failover.no-candidate',
      'reload demo n2',
    ],
    [
      'a drained member that is switched off',
      { standby: { ...nofailover, drained: { since: null }, server: null } },
      'warning failover.drained n2, unchecked slots n2, unchecked archive n2, unchecked connections n2',
      'undrain demo n2',
    ],
    [
      'an unfinished drain',
      {
        status: {
          procedure: {
            kind: 'drain',
            title: 'Draining n2',
            progress: 'Marking',
            command: 'tenurectl drain demo n2',
            startedAt: '',
            running: false,
          },
        },
      },
      'warning failover.unfinished-maintenance',
      'tenurectl drain demo n2',
    ],
    [
      'no candidate but a drained one',
      { status: { failoverCandidate: null }, standby: { ...nofailover, drained: { since: null } } },
      'error failover.no-candidate, warning failover.drained n2',
      'End the drain of n2',
    ],
    [
      'a standby whose first report is late',
      { status: { failoverCandidate: null }, standby: { server: null, stale: NO_REPORT_YET } },
      'unchecked failover,slots,archive,connections n2',
    ],
    [
      'paused',
      { status: { failoverCandidate: null, paused: true } },
      'warning failover.paused, unchecked failover',
      'resume demo',
    ],
    [
      'a takeover without standby_timeout',
      {
        status: { takeover: { afterMs: 1000, obstacle: null, unsetTimeouts: ['standby_timeout'] } },
      },
      'warning failover.no-standby-timeout',
      'tenure.standby_timeout=2s',
    ],
    [
      'a standby_timeout that ends before a takeover',
      { status: { takeover: { afterMs: 1000, obstacle: null, standbyTimeoutMs: 1000 } } },
      'warning failover.short-standby-timeout',
      'tenure.standby_timeout=2000ms',
    ],
    [
      'a takeover without hang_timeout',
      { status: { takeover: { afterMs: 1000, obstacle: null, unsetTimeouts: ['hang_timeout'] } } },
      'warning failover.no-hang-timeout',
      'tenure.hang_timeout=10s',
    ],
    [
      'an impossible takeover',
      { status: { takeover: { afterMs: 1000, obstacle: 'n2 runs Patroni' } } },
      'warning failover.no-takeover',
      'edit-config demo',
    ],
    [
      'no etcd',
      { status: { failoverCandidate: null, etcd: { reachable: false } } },
      'unchecked failover',
    ],
    [
      'leader down',
      { primary: { server: null, stale: 'down' } },
      'error failover.member-down n1, unchecked slots,archive,connections n1',
    ],
    ['not streaming', { standby: { state: 'running' } }, 'warning failover.not-streaming n2'],
    ['nostream', { standby: { state: 'running', tags: { nostream: true } } }, ''],
  ],
  hba: [
    [
      'primary rejected',
      { n1: logins({ outcome: 'hba' }) },
      'error hba.replication-rejected n2',
      `'1i host replication "rep" 10.0.0.1/32 scram-sha-256' /data/pg_hba.conf`,
    ],
    [
      'a candidate rejected by nofailover',
      {
        n1: logins({ outcome: 'hba' }),
        standby: nofailover,
        facts: { leader: { known: true, value: null } },
      },
      'error failover.no-leader, warning hba.fast-forward-rejected n2, unchecked archive',
    ],
    ['rejected by nofailover', { n1: logins({ outcome: 'hba' }), standby: nofailover }, ''],
    [
      'rewind rejected',
      {
        n1: logins({ outcome: 'hba', purpose: 'rewind' }),
        n2: { hba: { value: { key: 'pg_hba' } } },
      },
      'error hba.rewind-rejected n2',
      'edit-config',
    ],
    ['password', { n1: logins({ outcome: 'refused' }) }, 'error hba.login-failed n2'],
    ['firewall', { n1: logins({ outcome: 'unreachable' }) }, 'warning hba.unreachable n2'],
    ['server full', { n1: logins({ outcome: 'unknown' }) }, 'unchecked hba n2'],
    ['not tried', { n1: { logins: known([]) } }, 'unchecked hba n2'],
    [
      'edited, not reloaded',
      { n2: rules([CLIENTS]) },
      'error hba.replication-rejected n2',
      'will reject',
    ],
    [
      'admitted once promoted',
      { n1: logins({ outcome: 'hba' }), n2: rules([CLIENTS, STANDBYS], true) },
      '',
    ],
    ['host name, loaded', { n2: rules([CLIENTS, 'host replication all db1 md5']) }, ''],
    [
      'host name, not loaded',
      { n2: rules([CLIENTS, 'host replication all db1 md5'], true) },
      'unchecked hba n2',
    ],
    [
      'client rule missing',
      { n2: rules([STANDBYS]) },
      'warning hba.rules-differ n2',
      `only n1 has [${CLIENTS}]`,
    ],
    [
      'the leader lacks a reject rule',
      { n2: rules(['host all bob all reject', CLIENTS, STANDBYS]) },
      'warning hba.rules-differ n1',
      'use the rules of n2',
    ],
    [
      'own addresses',
      {
        n1: rules([STANDBYS, 'host all all 10.0.0.1/32 md5']),
        n2: rules([STANDBYS, 'host all all 10.0.0.2/32 md5']),
      },
      '',
    ],
    [
      'invalid',
      { n2: { hba: { value: { invalidLines: [7] } } } },
      'error hba.invalid n2',
      'line 7',
    ],
  ],
  rewind: [
    [
      "another user's file",
      copies({ inaccessible: [{ ...FOREIGN, readable: false }] }),
      'error rewind.inaccessible-files n2',
      "sudo chown -R postgres: '/data/a copy'",
    ],
    [
      'a read-only file, which a clone can copy',
      {
        n2: {
          ...copies({ inaccessible: [FOREIGN] }).n2,
          policy: { usePgRewind: false, clonesWhenDiverged: true },
        },
      },
      'warning rewind.disabled',
    ],
    [
      'a program that does not run',
      copies({ failedPrograms: [{ name: 'pg_basebackup', error: 'libpq.so.5 is missing' }] }),
      'error rewind.program-fails n2',
      'libpq.so.5',
    ],
    [
      'off',
      { both: { policy: { usePgRewind: false } } },
      'error rewind.disabled',
      '-s postgresql.use_pg_rewind=true',
    ],
    [
      'off locally, clones',
      {
        n2: {
          policy: { usePgRewind: false, clonesWhenDiverged: true, localKeys: ['use_pg_rewind'] },
        },
      },
      'warning rewind.disabled n2',
      'reload',
    ],
    [
      'no hints',
      { both: settings({ wal_log_hints: off, data_checksums: off }) },
      'error rewind.no-hints n1, error rewind.no-hints n2',
    ],
    ['checksums', { both: settings({ wal_log_hints: off, data_checksums: setting('on') }) }, ''],
    [
      'full_page_writes',
      { both: settings({ full_page_writes: off }) },
      'error rewind.no-full-page-writes n1, error rewind.no-full-page-writes n2',
    ],
    [
      'an unwritable password file',
      { n1: { rewind: { value: { pgpassProblem: '/x/pgpass cannot be written' } } } },
      'error rewind.pgpass-unwritable n1',
    ],
    [
      'no program',
      { n2: { rewind: { value: { installed: false } } } },
      'error rewind.not-installed n2',
    ],
    [
      'no role',
      { both: { rewind: { value: { roleExists: false, deniedFunctions: ['f()'] } } } },
      'error rewind.no-privileges',
      'CREATE ROLE "rew"',
    ],
  ],
  settings: [
    [
      'ALTER SYSTEM',
      { n2: settings({ work_mem: setting('1MB', { alterSystem: true }) }) },
      'warning settings.differ n2',
      'RESET "work_mem"',
    ],
    [
      'ALTER SYSTEM on the primary',
      { n1: settings({ work_mem: setting('1MB', { alterSystem: true }) }) },
      'warning settings.differ n2',
      'Undo ALTER SYSTEM on n1',
    ],
    [
      'ALTER SYSTEM on the primary, whose value is kept',
      { n1: settings({ work_mem: setting('1MB', { alterSystem: true }) }) },
      'warning settings.differ n2',
      'work_mem="1MB"',
    ],
    [
      'any setting that only the primary has',
      {
        both: { unreportedSettings: [] },
        n1: settings({ jit: setting('off', { alterSystem: true }) }),
      },
      'warning settings.differ n2',
      'RESET "jit"',
    ],
    [
      'a value that would make reads fail on a standby',
      {
        both: { unreportedSettings: [] },
        n1: settings({
          default_transaction_isolation: setting('serializable', { alterSystem: true }),
        }),
      },
      'warning settings.differ n2',
      '-s postgresql.parameters_primary.default_transaction_isolation=serializable',
    ],
    [
      'a hidden value',
      {
        both: { unreportedSettings: [] },
        n1: settings({
          'app.key': setting('(hidden)', { alterSystem: true, credentialHash: 'a' }),
        }),
      },
      'warning settings.differ n2',
      'Give n2 the value of app.key from ALTER SYSTEM on n1',
    ],
    [
      'unsafe primary',
      { n1: settings({ fsync: off }), n2: settings({ fsync: setting('on') }) },
      'warning settings.differ n2',
      'fsync="on"',
    ],
    ['per role', { n2: settings({ work_mem: setting('1MB', { byRole: true }) }) }, ''],
    ['nofailover', { n2: settings({ work_mem: setting('1MB') }), standby: nofailover }, ''],
    [
      'too low',
      { n2: settings({ max_connections: setting('99') }), standby: nofailover },
      'error settings.differ n2',
    ],
    [
      'rolling restart',
      {
        n2: settings({ max_connections: setting('200', { needsRestart: true }) }),
        primary: { pendingRestart: true },
      },
      'warning settings.pending-restart n1, warning settings.differ n2',
    ],
    [
      'new minor release',
      { standby: { outdated: { running: '17.3', installed: '17.4', replaced: ['postgres'] } } },
      'warning settings.outdated-binaries n2',
      'restart demo --rolling --pending',
    ],
    [
      'removed package',
      { standby: { outdated: { running: '17.3', installed: null, replaced: ['postgres'] } } },
      'error settings.outdated-binaries n2',
    ],
    [
      'version',
      { n2: settings({ server_version_num: setting('170003') }) },
      'warning settings.version-differs n2',
      'restart demo n1',
    ],
    [
      'the newest supported version',
      { n2: settings({ server_version_num: setting(`${NEWEST_VERSION}0099`) }) },
      'warning settings.version-differs n2',
    ],
    [
      'a newer major version',
      { n2: settings({ server_version_num: setting(`${NEWEST_VERSION + 1}0000`) }) },
      'warning settings.version-differs n2, warning settings.version-too-new',
    ],
    ['unknown', { n2: { settings: UNKNOWN } }, 'unchecked rewind,settings,timing n2'],
  ],
  collation: [
    [
      'library',
      { n2: { collations: { value: { libc: '2.41' } } } },
      'warning collation.library-differs n2',
    ],
    ['all upgraded', { both: mismatch }, 'error collation.version-mismatch n1', 'REINDEX'],
    ['standby upgraded', { n2: mismatch }, 'error collation.version-mismatch n2', 'Install'],
    [
      'PostgreSQL 14',
      { both: { collations: { value: { mismatches: null } } } },
      'unchecked collation',
    ],
  ],
  software: [
    [
      'on a candidate',
      { n2: lacks('apt install postgresql-17-pgvector') },
      'error software.missing n2',
      'sudo apt install postgresql-17-pgvector',
    ],
    [
      'a guessed package',
      { n2: lacks('try apt install x') },
      'error software.missing n2',
      'On n2: try apt install x',
    ],
    [
      'everywhere',
      { both: lacks(null) },
      'warning software.missing n1, warning software.missing n2',
    ],
    ['unknown', { n2: { software: UNKNOWN } }, 'unchecked software n2'],
  ],
  slots: [
    [
      'forgotten',
      slot('old', 1),
      'warning slots.idle n1',
      `"SELECT pg_drop_replication_slot('old')"`,
    ],
    ['active', slot('old', 2 ** 31, { active: true }), ''],
    ['never used', slot('old', null), ''],
    ['permanent', slot('barman', 2 ** 30 - 1), ''],
    ['of a member', slot('n2', 2 ** 30), 'warning slots.idle n1', 'Make n2 stream'],
    ['fills the disk', slot('barman', 2 ** 35), 'error slots.idle n1'],
    ['lost', slot('old', null, { lost: true }), 'warning slots.lost n1'],
  ],
  archive: [
    ['off everywhere', { both: archive({ mode: 'off' }) }, 'warning backup.not-configured'],
    [
      'off in a standby cluster',
      { both: archive({ mode: 'off' }), primary: { role: 'standby_leader' } },
      '',
    ],
    [
      'unknown on the primary',
      { n1: { archive: UNKNOWN }, n2: archive({ mode: 'off' }) },
      'unchecked archive n1',
    ],
    ['off on a candidate', { n2: archive({ mode: 'off' }) }, 'error archive.not-configured n2'],
    ['no command', { n2: archive({ hasCommand: false }) }, 'error archive.not-configured n2'],
    [
      'archiver',
      { primary: { server: { archive: { state: 'failing' } } }, n1: archive({ failed: 1 }) },
      'error archive.failing n1',
    ],
    ['daemon', { n2: archive({ failed: 1 }) }, 'error archive.failing n2'],
    [
      'backlog',
      { primary: { server: { archive: { pendingFiles: 64 } } } },
      'warning archive.backlog n1',
    ],
    ['gap', { n1: gap }, 'warning archive.gap', 'from 0/10 to 0/30 and from 0/40 to 0/50'],
    ['gap filled by another member', { n1: gap, n2: archive({ archived: [[1, 0, 0x60]] }) }, ''],
    ['gaps before and in a restore window', { n1: gap, ...windows(['0/38', '0/60']) }, ''],
    [
      'gap between restore windows',
      { n1: gap, ...windows(['0/8', '0/40'], ['0/58', '0/60']) },
      'warning archive.gap',
      'timeline 1 from 0/40 to 0/50.',
    ],
    ['gap being filled', { n1: gap, n2: archive({ pending: 1 }) }, 'unchecked archive'],
    [
      'timeline of Patroni',
      { n1: archive({ needed: [[1, 0, 9]], archived: [[1, 0, 0]] }) },
      'unchecked archive',
    ],
    [
      'turned on later',
      {
        n1: archive({
          needed: [[1, 0, 9]],
          archived: [
            [1, 0, 0],
            [1, 4, 9],
          ],
        }),
      },
      '',
    ],
    [
      'one old segment from before the records',
      {
        n1: archive({
          needed: [[1, 0, 9]],
          archived: [
            [1, 2, 3],
            [4, 0, 20],
          ],
        }),
      },
      '',
    ],
    ['before the records', { n1: archive({ needed: [[1, 0, 9]], archived: [[2, 0, 20]] }) }, ''],
  ],
  etcd: [
    ['slow', { n2: etcd({ readMs: known(250) }) }, 'warning etcd.slow n2'],
    ['too slow', { n2: etcd({ readMs: known(2000) }) }, 'error etcd.slow n2'],
    ['distant tenurectl', { facts: etcd({ readMs: known(900) }) }, ''],
    ['down', { n2: etcd({ readMs: UNKNOWN }) }, 'error etcd.unreachable n2'],
    [
      'one of two down',
      { n2: { etcd: [endpoint(), endpoint({ readMs: UNKNOWN })] } },
      'warning etcd.unreachable n2',
    ],
    ['79%', { both: etcd({ status: { value: { sizeBytes: 79 } } }) }, ''],
    ['80%', { both: etcd({ status: { value: { sizeBytes: 80 } } }) }, 'warning etcd.quota'],
    [
      'full',
      { both: etcd({ status: { value: { sizeBytes: 99, alarms: ['NOSPACE'] } } }) },
      'error etcd.alarm, error etcd.quota',
      'alarm disarm',
    ],
    [
      'disk',
      { both: etcd({ metrics: { value: { meanFsyncMs: 100 } } }) },
      'warning etcd.slow-disk',
    ],
    [
      'a disk too slow for a status',
      { both: etcd({ status: UNKNOWN, metrics: { value: { meanFsyncMs: 900 } } }) },
      'warning etcd.slow-disk, unchecked etcd',
    ],
    ['no metrics', { both: etcd({ metrics: UNKNOWN }) }, 'unchecked etcd'],
    ['unlisted members', { both: etcd({ status: { value: { members: 3 } } }) }, 'unchecked etcd'],
  ],
  timing: [
    [
      'adjusted',
      { both: { policy: { timingAdjustments: ['too long'] } } },
      'warning timing.contradictory',
      '-s ttl=8 -s loop_wait=2 -s retry_timeout=3',
    ],
    ['watchdog', { n2: { policy: { watchdogConflict: 'too short' } } }, 'error timing.watchdog n2'],
    [
      'delay',
      { n2: settings({ recovery_min_apply_delay: setting('1h') }) },
      'warning timing.delayed-candidate n2',
      'remove recovery_min_apply_delay, because no undelayed standby',
    ],
    [
      'delay for all, also after they were tagged',
      {
        both: { policy: { sharedDelayKeys: ['postgresql.parameters.recovery_min_apply_delay'] } },
        n2: settings({ recovery_min_apply_delay: setting('1h') }),
        standby: nofailover,
      },
      'warning timing.delayed-standbys',
      '-s postgresql.parameters.recovery_min_apply_delay=null',
    ],
    [
      'delay, tagged',
      { n2: settings({ recovery_min_apply_delay: setting('1h') }), standby: nofailover },
      '',
    ],
  ],
  api: [
    ['open', { n2: { api: { password: false } } }, 'warning api.no-password n2'],
    [
      'open everywhere',
      { n1: { api: { password: false } }, n2: { api: { password: false } } },
      'warning api.no-password',
      'The REST API of n1, n2 requires neither',
    ],
    [
      'sample passwords',
      {
        n1: { samplePasswords: ['etcd3.password'] },
        n2: { samplePasswords: ['etcd3.password', 'restapi.authentication.password'] },
      },
      'warning api.sample-password',
      'n1, n2 has a sample password in etcd3.password, restapi.authentication.password.',
    ],
    ['client certificates', { n2: { api: { password: false, clientCertificates: true } } }, ''],
  ],
  certificates: [
    ['14 days', { n1: { certificates: [dates('2030-06-15')] } }, ''],
    [
      '13 days',
      { n1: { certificates: [dates('2030-06-14')] } },
      'warning certificates.expiring n1',
    ],
    [
      'early',
      { n1: { postgresCertificates: known([dates('2031-01-01', '2030-07-01')]) } },
      'error certificates.not-yet-valid n1',
    ],
    [
      'renewed, not reloaded',
      { n1: logins({ certificate: dates('2030-05-31') }) },
      'error certificates.expired n2',
      'pg_reload_conf',
    ],
  ],
};

const GUIDE = readFileSync(new URL('../../../docs/reference/findings.md', import.meta.url), 'utf8');

/** These findings stay true without the answer that would clear them: a login was rejected, and no record has some WAL. */
const CLEARED_BY: Record<string, string> = {
  hba: 'hba.replication-rejected',
  archive: 'archive.gap',
};

describe.each(Object.entries(TABLE))('the %s check', (_check, rows) => {
  it.each(rows.map(([name, changes, results, text]) => ({ name, changes, results, text })))(
    '$name',
    ({ changes, results, text }) => {
      const { findings, unchecked } = examine(factsWith(changes));
      const found = [
        ...findings.map(({ severity, id, member }) => [severity, id, member]),
        ...unchecked.map(({ checks, member }) => ['unchecked', checks, member]),
      ];
      expect(found.map((words) => words.join(' ').trim()).join(', ')).toBe(results);
      const texts = findings.flatMap(({ problem, remedy }) => [
        problem,
        ...remedy.flatMap(Object.values),
      ]);
      if (text !== undefined) expect(texts.join('\n')).toContain(text);
      for (const { id } of findings) expect(GUIDE).toContain(`\`${id}\``);
    },
  );

  it('finds nothing more if a server leaves one question unanswered', () => {
    const idsIn = (changes: Changes) =>
      examine(factsWith(changes)).findings.map(({ id, member }) => `${id} ${member}`);
    const questions = Object.entries(diagnostics('n1')).filter(([, fact]) => Object(fact).known);
    const added = rows.flatMap(([name, changes]) => {
      const before = idsIn(changes);
      return questions.flatMap(([question]) =>
        (['n1', 'n2'] as const).flatMap((member) =>
          idsIn({ ...changes, [member]: { ...changes[member], [question]: UNKNOWN } })
            .filter((id) => !before.includes(id) && id.split(' ')[0] !== CLEARED_BY[question])
            .map((id) => `${name}, without ${question} of ${member}: ${id}`),
        ),
      );
    });
    expect(added).toEqual([]);
  });
});

it('passes nothing when nothing answers', () => {
  const report = examine(factsWith({ facts: { leader: UNKNOWN, status: UNKNOWN, members: [] } }));
  expect(report).toMatchObject({ passed: [], findings: [{ id: 'failover.cluster-unreadable' }] });
});

it('does not rely on a candidate whose daemon has just stopped answering', () => {
  const members = factsWith().members.with(1, {
    name: 'n2',
    diagnostics: UNKNOWN,
    unreachable: true,
  });
  expect(examine(factsWith({ facts: { members } })).passed).not.toContain('failover');
});

it.each([
  ['failover.no-remote-stream', 'n1: the standby leader is not streaming from the remote cluster'],
  ['slots.logical-unusable', 'n1: permanent logical slot orders is missing'],
])('reports %s from the cluster status', (id, problem) => {
  const { findings } = examine(factsWith({ status: { problems: [problem] } }));
  expect(findings).toMatchObject([{ id, severity: 'error', member: 'n1' }]);
});

it('advises the nofailover tag for a delayed standby if another one can take over', () => {
  const delay = (value: string) => settings({ recovery_min_apply_delay: setting(value) });
  const facts = factsWith({ n2: delay('1h') });
  const n3 = { ...diagnostics('n3'), settings: known(delay('0').settings.value) };
  const members = [...facts.members, { name: 'n3', diagnostics: known(n3) }];
  const found = examine({ ...facts, members }).findings.filter(({ id }) => id.startsWith('timing'));
  expect(found).toMatchObject([
    { member: 'n2', remedy: [{ text: expect.stringContaining('set tags.nofailover') }] },
  ]);
});

function commandsOf(changes: Changes): string[] {
  const { findings } = examine(factsWith(changes));
  return findings.flatMap(({ remedy }) => remedy.flatMap(({ command }) => command ?? []));
}

const interrupted = (command: string): Changes => ({
  status: {
    procedure: { kind: 'drain', title: 'Draining', progress: '', running: false, command },
  },
});

it('prints every privileged command with sudo on the machines of init', () => {
  const ownEtcd = known({ quorum: false, machines: [] });
  const rotation = known({ open: true, unfinished: null, lockedOut: [] });
  const commands = [
    ...Object.values(TABLE).flatMap((rows) => rows.map(([, changes]) => changes)),
    interrupted('tenurectl drain demo n2'),
  ].flatMap((changes) =>
    commandsOf({ ...changes, facts: { ...changes.facts, services: known([]), ownEtcd, rotation } }),
  );
  expect(commands).toContain('sudo tenurectl drain demo n2');
  expect(
    commands.filter((one) => !/^(sudo (?!sudo)|PGPASSWORD=|pg_basebackup |pg_isready )/.test(one)),
  ).toEqual([]);
});

it('prints no repairing command for a finding whose remedy no test has to type', () => {
  const commands = Object.values(TABLE)
    .flatMap((rows) => rows.flatMap(([, changes]) => examine(factsWith(changes)).findings))
    .filter(({ id }) => ADVICE.includes(id))
    .flatMap(({ remedy }) => remedy.flatMap(({ command }) => command ?? []));
  expect(commands).toContain('tenurectl why demo');
  expect(commands.filter((one) => !CHANGES_NOTHING.test(one))).toEqual([]);
});

it.each([
  ['tenurectl drain demo n2', "tenurectl -c '/$&/etc/tenure/main.yml' drain demo n2"],
  ['tenurectl rotate', "tenurectl rotate --root '/$&'"],
])("continues %s with this run's files", (recorded, command) => {
  const facts = { options: ['-c', '/$&/etc/tenure/main.yml'], services: known([]) };
  expect(commandsOf({ ...interrupted(recorded), facts })).toEqual([command]);
});

it('does not offer a recorded command with shell syntax for pasting', () => {
  expect(commandsOf(interrupted("tenurectl drain 'a b'"))).toEqual(["tenurectl drain 'a b'"]);
  expect(commandsOf(interrupted('tenurectl list; true'))).toEqual([]);
});

it.each([
  [150_008, 'missing', /-d app -c "SELECT pg_create_\w+\('cdc', 'pgoutput'\)"$/],
  [170_002, 'invalidated', /pg_drop_\w+\('cdc'\).*\('cdc', 'pgoutput', failover => true\)"$/],
])('prints how to create a logical slot again on version %i if it is %s', (version, state, sql) => {
  const lost = {
    name: 'cdc',
    type: 'logical',
    active: false,
    lost: true,
    retainedBytes: null,
  } as const;
  const [command] = commandsOf({
    status: { problems: [`n1: permanent logical slot cdc is ${state}`] },
    n1: { policy: { logicalSlots: [{ name: 'cdc', database: 'app', plugin: 'pgoutput' }] } },
    primary: { server: { version, slots: state === 'missing' ? [] : [lost] } },
  });
  expect(command).toMatch(sql);
});
