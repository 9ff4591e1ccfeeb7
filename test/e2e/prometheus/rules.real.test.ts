/** `promtool test rules` on incidents, each in a cluster of its own. The tables call that cluster "a". */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { MONITORING, RULES } from './shipped.ts';

/** A member's samples in one scrape, by metric name and optional label. Null: not reported. */
type Scrape = Record<string, number | null>;
/** How a member differs from a healthy one at this minute. n1 is the primary. */
type Incident = (name: string, minute: number) => Scrape | false;
/** An alert's name without "Tenure", and its labels. */
type Alert = string | [name: string, labels: string];
interface Series {
  series: string;
  values: string;
}

const MINUTES = 45;
const SCRAPES_PER_MINUTE = 4;
const DOWN = { up: 0 };
const SLOT = 'tenure_slot_retained_bytes slot="cdc"';
const OVERDUE = 'tenure_backup_overdue task="backup"';
const FAILING = 'tenure_backup_failing task="verification"';
const GAP = 'tenure_backup_fault kind="wal-gap"';
const FINDING = 'tenure_finding id="disk.space",severity="error",member="n2"';
const DRAINED = 'tenure_member_drained member="n2"';
const RENEWALS = 'tenure_lease_renewal_seconds_bucket';

const healthy = (name: string, minute: number): Scrape => ({
  up: 1,
  patroni_primary: Number(name === 'n1'),
  patroni_postgres_running: 1,
  patroni_dcs_last_seen: minute * 60,
  failover_state: 1,
  failover_primary_healthy: 1,
  failover_total: 4,
  tenure_failover_candidates: 1,
  tenure_synchronous_mode: 1,
  tenure_synchronous_standbys: 1,
  tenure_replication_lag_bytes: 1e6,
  tenure_replication_lag_seconds: 1,
  [SLOT]: 2e7,
  tenure_wal_disk_free_bytes: 1e10,
  [OVERDUE]: 0,
  [FAILING]: 0,
  [GAP]: 0,
  [FINDING]: null,
  [DRAINED]: 0,
  tenure_backup_restorable: 1,
  tenure_archive_failing: 0,
  tenure_archive_failed_files: 0,
  tenure_lease_renewals_missed_total: 9,
  [`${RENEWALS} le="1"`]: minute * 8,
  [`${RENEWALS} le="2.5"`]: minute * 8,
  [`${RENEWALS} le="+Inf"`]: minute * 8,
});

function seriesOf(cluster: string, incident: Incident, names = ['n1', 'n2', 'n3']): Series[] {
  return names.flatMap((name) => {
    const scrapes = Array.from({ length: MINUTES * SCRAPES_PER_MINUTE + 1 }, (_, at): Scrape => {
      const minute = at / SCRAPES_PER_MINUTE;
      const scrape = { ...healthy(name, minute), ...incident(name, minute) };
      return scrape.up === 0 ? DOWN : scrape;
    });
    const target = `job="tenure",cluster="${cluster}",instance="${name}.${cluster}"`;
    return Object.keys(healthy(name, 0)).map((key) => {
      const [metric, label = ''] = key.split(' ');
      return {
        series: key === 'up' ? `up{${target}}` : `${metric}{${target},name="${name}",${label}}`,
        values: scrapes.map((scrape) => scrape[key] ?? 'stale').join(' '),
      };
    });
  });
}

const labelled = (alert: Alert): [name: string, labels: string] =>
  typeof alert === 'string' ? [alert, 'cluster="a"'] : alert;

/** Exactly these alerts fire at some time, and `atEnd` still do at the end. */
function expectAlerts(series: Series[], alerts: Alert[], atEnd: Alert[] = []): void {
  const check = (selector: string, expected: Alert[]) => ({
    expr: `count without (alertstate, severity) (${selector})`,
    eval_time: `${MINUTES}m`,
    exp_samples: expected
      .map(labelled)
      .map(([name, labels]) => ({ labels: `{alertname="Tenure${name}",${labels}}`, value: 1 })),
  });
  const firing = 'ALERTS{alertstate="firing"}';
  const checks = [check(`max_over_time(${firing}[1h])`, alerts), check(firing, atEnd)];
  const interval = `${60 / SCRAPES_PER_MINUTE}s`;
  const folder = mkdtempSync(join(tmpdir(), 'promtool-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'test.yml');
  writeFileSync(
    file,
    JSON.stringify({
      rule_files: [join(MONITORING, 'alerts.yml')],
      evaluation_interval: interval,
      tests: [{ interval, input_series: series, promql_expr_test: checks }],
    }),
  );
  const { status, output, error } = spawnSync('promtool', ['test', 'rules', file]);
  expect(status, error?.message ?? output.join('')).toBe(0);
}

/** Starts at minute 20, on all members unless one is named. */
const lasting =
  (minutes: number, scrape: Scrape, only?: string): Incident =>
  (name, minute) =>
    minute >= 20 && minute < 20 + minutes && name === (only ?? name) && scrape;
const N2 = 'cluster="a",name="n2"';
const PATRONI = { failover_state: null, failover_primary_healthy: null };

const INCIDENTS: [string, Incident, Alert[]][] = [
  ['no daemon can be scraped', lasting(10, DOWN), ['AllDown']],
  ['no member is healthy', lasting(2, { failover_state: 0 }), ['AllDown']],
  ['the primary is down', lasting(2, { failover_primary_healthy: 0 }), ['PrimaryDown']],
  ['the primary is back within a minute', lasting(0.75, { failover_primary_healthy: 0 }), []],
  [
    'one daemon cannot see the others',
    lasting(15, { failover_primary_healthy: 0, tenure_failover_candidates: 0 }, 'n2'),
    [],
  ],
  ['only patroni_* metrics, healthy', () => PATRONI, []],
  [
    'only patroni_* metrics, all stopped',
    lasting(2, { ...PATRONI, patroni_postgres_running: 0 }),
    ['AllDown', 'PrimaryDown'],
  ],
  ['two primaries', lasting(1, { patroni_primary: 1 }, 'n2'), ['MultiplePrimaries']],
  ['scrapes straddle a switchover', lasting(0.25, { patroni_primary: 1 }, 'n2'), []],
  ['a failover', lasting(MINUTES, { failover_total: 5 }), ['FailoverOccurred']],
  [
    'a failover that one daemon learns of late',
    (name, minute) => minute >= (name === 'n1' ? 40 : 20) && { failover_total: 5 },
    ['FailoverOccurred'],
  ],
  [
    'a failover during a gap in the metrics',
    (_, minute) => minute >= 2 && { failover_total: minute < 25 ? null : 5 },
    ['FailoverOccurred'],
  ],
  ['all daemons restart', lasting(0.5, DOWN), []],
  ['the failover count is reset', lasting(MINUTES, { failover_total: 1 }), []],
  ['a member is down', lasting(6, DOWN, 'n2'), [['MemberDown', 'cluster="a",instance="n2.a"']]],
  [
    'a drained member and another are down',
    (name, minute) => ({ [DRAINED]: 1, ...(name !== 'n1' && lasting(20, DOWN)(name, minute)) }),
    [['MemberDown', 'cluster="a",instance="n3.a"']],
  ],
  [
    'a finding',
    lasting(3, { [FINDING]: 1 }),
    [['Finding', 'cluster="a",id="disk.space",member="n2"']],
  ],
  ['a silence that one daemon misses', (name) => ({ [FINDING]: Number(name === 'n3') }), []],
  ['a member reboots', lasting(3, DOWN, 'n2'), []],
  ['no candidate', lasting(11, { tenure_failover_candidates: 0 }), ['NoFailoverCandidate']],
  [
    'no synchronous standby',
    lasting(2, { tenure_synchronous_standbys: 0 }),
    ['NoSynchronousStandby'],
  ],
  ['asynchronous mode', () => ({ tenure_synchronous_mode: 0, tenure_synchronous_standbys: 0 }), []],
  [
    'lag in bytes',
    lasting(6, { tenure_replication_lag_bytes: 2e8 }, 'n2'),
    [['ReplicationLag', N2]],
  ],
  [
    'lag in time',
    lasting(6, { tenure_replication_lag_seconds: 90 }, 'n2'),
    [['ReplicationLag', N2]],
  ],
  ['a burst of lag', lasting(4, { tenure_replication_lag_bytes: 2e8 }), []],
  [
    'a slot fills the disk',
    lasting(6, { [SLOT]: 6e9 }, 'n2'),
    [['SlotFillingDisk', `${N2},slot="cdc"`]],
  ],
  ['a large slot has room', () => ({ [SLOT]: 4e9 }), []],
  ['something else fills the disk', () => ({ tenure_wal_disk_free_bytes: 1e7 }), []],
  ['the archiver fails', lasting(6, { tenure_archive_failing: 1 }, 'n2'), [['ArchiveFailing', N2]]],
  [
    'the daemon cannot archive',
    lasting(6, { tenure_archive_failed_files: 2 }, 'n2'),
    [['ArchiveFailing', N2]],
  ],
  [
    'renewals are slow',
    (_, minute) => ({ [`${RENEWALS} le="1"`]: Math.max(0, minute - 10) * 8 }),
    ['SlowLeaseRenewals'],
  ],
  [
    'five renewals fail',
    lasting(MINUTES, { tenure_lease_renewals_missed_total: 14 }, 'n1'),
    ['SlowLeaseRenewals'],
  ],
  ['one renewal fails', lasting(MINUTES, { tenure_lease_renewals_missed_total: 10 }, 'n1'), []],
  [
    'a backup is overdue and a verification has failed',
    lasting(16, { [OVERDUE]: 1, [FAILING]: 1 }),
    [
      ['BackupOverdue', 'cluster="a",task="backup"'],
      ['BackupFailing', 'cluster="a",task="verification"'],
    ],
  ],
  [
    'a gap after the newest backup',
    lasting(16, { [GAP]: 1, tenure_backup_restorable: 0 }),
    ['RestoreImpossible'],
  ],
  ['an older gap', lasting(16, { [GAP]: 1 }), [['RestoreLimited', 'cluster="a",kind="wal-gap"']]],
  ['a gap that a former primary fills', lasting(3, { [GAP]: 1, tenure_backup_restorable: 0 }), []],
  ['etcd is unreachable', lasting(3, { patroni_dcs_last_seen: 1200 }), ['EtcdUnreachable']],
];

// One run of promtool, which takes over a second to evaluate the rules however few series it has.
it('each incident fires its alerts, in its own cluster only', () => {
  const series = INCIDENTS.flatMap(([title, incident]) => seriesOf(title, incident));
  const expected = INCIDENTS.flatMap(([title, , alerts]) =>
    alerts
      .map(labelled)
      .map(([name, labels]): Alert => [name, labels.replaceAll(/\ba"/g, `${title}"`)]),
  );
  expectAlerts([...series, ...seriesOf('healthy', () => false)], expected);
});

it('a failover in a newly scraped cluster', () => {
  const series = seriesOf('a', (_, minute) => ({
    failover_total: minute < 40 ? null : Number(minute > 42),
  }));
  expectAlerts(series, ['FailoverOccurred'], ['FailoverOccurred']);
});

it('a single member needs no candidate', () => {
  expectAlerts(
    seriesOf('a', () => ({ tenure_failover_candidates: 0 }), ['n1']),
    [],
  );
});

const MISCONFIGURED: Alert[] = [['ScrapeMisconfigured', '']];

it.each(['up{job="other",cluster="a"}', 'up{job="tenure"}'])('the only target is %s', (series) => {
  expectAlerts(
    [{ series, values: `1+0x${MINUTES * SCRAPES_PER_MINUTE}` }],
    MISCONFIGURED,
    MISCONFIGURED,
  );
});

it('every rule fires in one of these tests', () => {
  const fired = [...INCIDENTS.flatMap(([, , alerts]) => alerts), ...MISCONFIGURED].flat();
  expect(RULES.filter(({ alert }) => !fired.includes(alert.replace('Tenure', '')))).toEqual([]);
});
