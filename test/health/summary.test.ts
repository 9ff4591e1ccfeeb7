import { expect, it } from 'vitest';
import { examineWithHistory } from '../../src/ctl/doctor/with-history.ts';
import type { Facts } from '../../src/health/facts.ts';
import type { BackupStatus, RecoveryStatus } from '../../src/protocol/backup-status.ts';
import type { VoterStatus } from '../../src/protocol/cluster-status.ts';
import type { OtherSite } from '../../src/protocol/other-site.ts';
import { NO_REPORT_YET } from '../../src/protocol/problem-texts.ts';
import {
  type Changes,
  endpoint,
  factsWith,
  known,
  login,
  setting,
  UNKNOWN,
} from '../ctl/doctor/facts.ts';

const summarize = (facts: Facts) => examineWithHistory(facts).summary ?? expect.unreachable();

const voter = (number: number): VoterStatus => ({
  name: `e${number}`,
  host: `10.0.0.${number}`,
  healthy: true,
  drained: false,
});
const third = (change: Partial<VoterStatus>) => ({
  etcd: { voters: [voter(1), voter(2), { ...voter(3), ...change }] },
});
const cluster = (changes: Changes): Facts =>
  factsWith({ ...changes, status: { ...third({}), ...changes.status } });
const QUORUM = {
  status: { synchronousMode: 'quorum' },
  standby: { replication: { syncState: 'quorum' } },
} as const;
const DAMAGED = { user: 'u', sqlState: '58P01', error: 'could not open', damaged: true };
const STRICT = { ...QUORUM, status: { ...QUORUM.status, synchronousModeStrict: true } } as const;

it.each<[text: string, survives: boolean | null, Changes]>([
  ['lose no synchronous commit', true, QUORUM],
  ['could lose the latest commits: replication is asynchronous', true, {}],
  ['no standby is synchronous', true, { status: QUORUM.status }],
  [
    'synchronous_commit is off',
    true,
    { ...QUORUM, n1: { settings: { value: { synchronous_commit: setting('off') } } } },
  ],
  [
    'could lose the latest commits: synchronous_commit is off for subscription s in database d',
    true,
    {
      ...QUORUM,
      n1: {
        commitSettings: { value: { subscriptions: [{ name: 's', database: 'd', value: 'off' }] } },
      },
    },
  ],
  [
    'synchronous_commit has not been checked',
    true,
    { ...QUORUM, both: { commitSettings: UNKNOWN } },
  ],
  [
    'see failover.no-daemon',
    null,
    {
      facts: {
        members: [{ name: 'n1', diagnostics: { known: false, why: 'refused' }, unreachable: true }],
      },
    },
  ],
  ['see failover.no-leader', null, { facts: { leader: known(null) } }],
  [
    'see etcd.alarm',
    null,
    { n1: { etcd: [endpoint({ status: { value: { alarms: ['CORRUPT'] } } })] } },
  ],
  [
    'see etcd.unreachable on n2',
    null,
    { n2: { etcd: [endpoint(), endpoint({ url: 'http://10.0.0.3:2379', readMs: UNKNOWN })] } },
  ],
  [
    'see software.missing on n2',
    null,
    {
      n2: {
        software: known({
          missing: [{ what: 'the extension vector', problem: 'it is missing', advice: null }],
          unknown: [],
          unlogged: { count: 0, names: [] },
        }),
      },
    },
  ],
  [
    'the daemon of n2 has not answered',
    null,
    {
      facts: {
        members: factsWith().members.with(1, {
          name: 'n2',
          diagnostics: UNKNOWN,
          unreachable: true,
        }),
      },
    },
  ],
  ['as a standby cluster', true, { primary: { role: 'standby_leader' } }],
  ['no working primary', false, { primary: { server: null } }],
  [
    'no working primary',
    false,
    { primary: { resources: { failedLogin: { ...DAMAGED, broken: 'files' } } } },
  ],
  ['see failover.logins-fail on n1', null, { n1: { failedLogin: DAMAGED } }],
  [
    'a new login to n2 fails (too many clients)',
    null,
    {
      standby: {
        resources: { failedLogin: { user: 'u', sqlState: '53300', error: 'too many clients' } },
      },
    },
  ],
  [
    'n2 refuses the check of the database d',
    null,
    { n2: { refusals: [{ what: 'the database d', sqlState: '28000', error: 'rejected' }] } },
  ],
  ['n2 has not answered the checks', null, { n2: { settings: UNKNOWN } }],
  [
    'n2 refuses a login of n1',
    null,
    { n1: { logins: known([login({ outcome: 'unknown', error: 'invalid value' })]) } },
  ],
  ['see rewind.not-installed on n1', null, { n1: { rewind: { value: { installed: false } } } }],
  ['any one machine', true, { both: { policy: { usePgRewind: false } } }],
  ['n1: it is paused', false, { status: { paused: true } }],
  ['n1: no standby could be promoted', false, { status: { failoverCandidate: null } }],
  ['no standby could be promoted', false, { standby: { drained: { since: null } } }],
  [
    'has a full disk',
    false,
    { standby: { resources: { reserve: { disks: [], refuses: 'writes' } } } },
  ],
  ['on the same machine', false, { standby: { host: '10.0.0.1' } }],
  ['synchronous_mode_strict', false, STRICT],
  ["n2: it runs etcd's only voter", false, { status: { etcd: { voters: [voter(2)] } } }],
  ['1 of 3 voters (e3 is down)', false, { status: third({ healthy: false }) }],
  ['(e3 is drained)', false, { status: third({ drained: true }) }],
  ['n2: etcd would have no quorum', false, { status: third({ host: '10.0.0.2' }) }],
  ['only failsafe_mode', null, { status: { failsafeMode: true, etcd: { voters: [voter(9)] } } }],
  ['does not reach all', null, { status: third({ healthy: null }) }],
  ['has not listed', null, { status: { etcd: {} } }],
  ['cannot read etcd', null, { status: { etcd: { reachable: false } } }],
  ['synchronous_standby_names', null, { standby: QUORUM.standby }],
  [
    'n2 has not reported',
    null,
    { status: { failoverCandidate: null }, standby: { stale: NO_REPORT_YET } },
  ],
  ['no answer', null, { facts: { status: UNKNOWN } }],
])('the loss of a machine: %s', (text, survivesMachineLoss, changes) => {
  expect(summarize(cluster(changes))).toMatchObject({
    survivesMachineLoss,
    resilience: expect.stringContaining(text),
  });
  expect(summarize(cluster(changes)).resilience.includes('would survive')).toBe(
    survivesMachineLoss === true,
  );
});

it.each([
  [{}, true],
  [{ nosync: true }, false],
])('strict mode with a second standby tagged %j survives: %s', (tags, survives) => {
  const facts = cluster(STRICT);
  const status = facts.status.known ? facts.status.value : expect.unreachable();
  const n3 = status.members.slice(1).map((n2) => ({ ...n2, name: 'n3', host: '10.0.0.3', tags }));
  const members = [...status.members, ...n3];
  expect(summarize({ ...facts, status: known({ ...status, members }) }).survivesMachineLoss).toBe(
    survives,
  );
});

const END = '2030-05-31T23:59:00.000Z';
const backups = (change: Partial<BackupStatus>, recovery?: Partial<RecoveryStatus>): Changes => ({
  status: {
    backup: {
      last: { label: 'b', at: END },
      verified: { label: 'b', at: END, verifiedAt: END },
      backupError: null,
      verificationError: null,
      recovery: {
        checkedAt: END,
        restorable: true,
        faults: [],
        windows: [{ from: END, to: END, fromLsn: '0/1', toLsn: '0/2' }],
        ...recovery,
      },
      ...change,
    },
  },
});
const archiving = (state: 'off' | 'failing'): Changes => ({
  primary: { server: { archive: { state } } },
});

it.each<[text: string, until: string | null, Changes]>([
  ['until 2030-05-31 23:59:00 UTC. The newest backup passed', END, backups({})],
  ['No backup has passed', END, backups({ verified: null })],
  ['An earlier backup passed', END, backups({ last: { label: 'c', at: END } })],
  ['nothing later: WAL archiving is failing', END, { ...backups({}), ...archiving('failing') }],
  [
    'nothing later: a gap',
    END,
    backups({}, { restorable: false, faults: [{ kind: 'wal-gap', text: 'a gap' }] }),
  ],
  ['test restore failed', null, backups({ verificationError: 'broken' })],
  ['last examined', null, backups({}, { checkedAt: '2030-05-30T00:00:00Z' })],
  [
    'unknown: the repository cannot',
    null,
    backups({}, { faults: [{ kind: 'unreadable', text: '' }] }),
  ],
  ['nothing: there is no backup yet', null, backups({ last: null }, { windows: [] })],
  ['nothing: no backups are set up', null, archiving('off')],
  ['unknown: WAL is archived', null, {}],
  [
    'unknown: this site is in a drill',
    null,
    { facts: { otherSite: known({ role: 'drill', why: null } as OtherSite) } },
  ],
  ['unknown: no primary', null, { primary: { server: null } }],
])('a restore: %s', (text, restorableUntil, changes) => {
  expect(summarize(factsWith(changes))).toMatchObject({
    restorableUntil,
    restore: expect.stringContaining(text),
  });
});

it('does not list the failover checks as passed while the first line says "unknown"', () => {
  expect(examineWithHistory(cluster({})).passed).toContain('failover');
  const report = examineWithHistory(cluster({ status: { etcd: { voters: undefined } } }));
  expect(report.summary?.survivesMachineLoss).toBeNull();
  expect(report.passed).not.toContain('failover');
});
