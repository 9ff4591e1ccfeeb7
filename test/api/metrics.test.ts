import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { CLUSTER_METRICS, SERVER_METRICS } from '../../src/api/metrics/cluster-metrics.ts';
import { metricsMarkdown } from '../../src/api/metrics/documentation.ts';
import { metricsText, PATRONI_METRICS } from '../../src/api/metrics/metrics.ts';
import { OWN_METRICS } from '../../src/api/metrics/tenure-metrics.ts';
import { RealClock } from '../../src/base/clock.ts';
import { Measures } from '../../src/base/measures.ts';
import { fixture } from './fixtures.ts';
import { clusterStatus, down, leader, standby } from './monitoring/statuses.ts';
import { serve } from './serving.ts';
import {
  NOW,
  postgres,
  primary,
  primarySql,
  replica,
  replicaSql,
  settings,
  view,
} from './snapshots.ts';

/** Names, types, labels and values, in their order; not the sentences. */
const patronis = (text: string): string[] =>
  text.split('\n').filter((line) => /^(?!# HELP)(?:# |patroni_)/.test(line));

/** Prometheus reads Patroni's `040104` as 40104, and ignores its comment, which is in our help text. */
const theirs = (name: string): string[] =>
  fixture(name)
    .trim()
    .replace(' 040104', ' 40104')
    .split('\n')
    .filter((line) => !line.startsWith('# Values:'));

/** `name{labels}` of each sample, without scope and name, to its value. */
function values(text: string): Map<string, string> {
  const found = [...text.matchAll(/^(\w+)\{(.*?),?scope="[^"]*",name="[^"]*",?(.*)\} (\S+)$/gm)];
  return new Map(
    found.map(([, name, before, after, value]) => {
      const labels = [before, after].filter(Boolean).join();
      return [labels ? `${name}{${labels}}` : `${name}`, `${value}`];
    }),
  );
}

describe('Patroni’s metrics (C-4)', () => {
  test('line by line as Patroni has them, on a primary and on a replica', async () => {
    const lines = patronis(await metricsText(primary()));
    expect(lines.slice(0, theirs('primary-metrics.txt').length)).toEqual(
      theirs('primary-metrics.txt'),
    );
    const others = patronis(await metricsText(replica()));
    expect(others.slice(0, theirs('replica-metrics.txt').length)).toEqual(
      theirs('replica-metrics.txt'),
    );
  });

  test('flags', async () => {
    const synchronous = { ...replica(), name: 'n3' };
    expect(values(await metricsText(synchronous)).get('patroni_sync_standby')).toBe('1');
    const quorum = { ...synchronous, settings: settings({ synchronousMode: 'quorum' }) };
    expect(values(await metricsText(quorum)).get('patroni_quorum_standby')).toBe('1');
    expect(values(await metricsText(quorum)).get('patroni_sync_standby')).toBe('0');
    const found = values(
      await metricsText(
        primary({
          paused: true,
          failsafeActive: true,
          cluster: view({ leader: null }),
          pendingRestart: [{ name: 'a', oldValue: '1', newValue: '2' }],
        }),
      ),
    );
    for (const name of [
      'is_paused',
      'failsafe_mode_is_active',
      'cluster_unlocked',
      'pending_restart',
    ]) {
      expect([name, found.get(`patroni_${name}`)]).toEqual([name, '1']);
    }
    const member = primary({
      settings: settings({ failsafeMode: true, tags: { ...settings().tags, failoverPriority: 3 } }),
      cluster: view({ failsafe: { n1: 'http://127.0.0.1:5701/patroni' } }),
    });
    const failsafe = values(await metricsText(member));
    expect(failsafe.get('patroni_failsafe_mode_enabled')).toBe('1');
    expect(failsafe.get('patroni_failsafe_member')).toBe('1');
    expect(failsafe.get('patroni_failover_priority')).toBe('3');
    expect(found.get('patroni_failsafe_member')).toBe('0');
    const held = postgres(replicaSql({ replayPaused: true, replayTimestamp: null }));
    const standby = values(await metricsText(replica({ postgres: held })));
    expect(standby.get('patroni_xlog_paused')).toBe('1');
    expect(standby.get('patroni_xlog_replayed_timestamp')).toBe('0');
  });

  test('a server that gives no answers is not shown as running', async () => {
    const silent = postgres(primarySql(), { sql: { known: false, why: 'hung' } });
    const found = values(await metricsText(primary({ postgres: silent })));
    expect(found.get('patroni_postgres_running')).toBe('0');
    expect(found.get('patroni_postgres_state')).toBe('-1');
    expect(found.get('patroni_xlog_location')).toBe('0');
    expect(found.get('patroni_postgres_server_version')).toBe('0');
    expect(found.has('patroni_postgres_streaming')).toBe(false);
    const stopped = values(await metricsText(primary({ postgres: null, state: 'stopped' })));
    expect(stopped.get('patroni_postgres_state')).toBe('12');
  });
});

describe('ours', () => {
  test('the lease is shown by whoever holds it, at the time of asking', async () => {
    const held = primary({ leaderDeadline: NOW + 1500 });
    expect(values(await metricsText(held)).get('tenure_lease_remaining_seconds')).toBe('1.5');
    const over = primary({ leaderDeadline: NOW - 1 });
    expect(values(await metricsText(over)).get('tenure_lease_remaining_seconds')).toBe('0');
    expect(values(await metricsText(replica())).has('tenure_lease_remaining_seconds')).toBe(false);
  });

  test('histograms are cumulative and in seconds', async () => {
    const measures = new Measures();
    for (const ms of [0.2, 3, 3, 20_000, Number.NaN, -1]) measures.ticks.observe(ms);
    const found = values(await metricsText(primary({ measures })));
    expect(found.get('tenure_tick_seconds_bucket{le="0.001"}')).toBe('1');
    expect(found.get('tenure_tick_seconds_bucket{le="0.005"}')).toBe('3');
    expect(found.get('tenure_tick_seconds_bucket{le="10"}')).toBe('3');
    expect(found.get('tenure_tick_seconds_bucket{le="+Inf"}')).toBe('4');
    expect(found.get('tenure_tick_seconds_count')).toBe('4');
    expect(Number(found.get('tenure_tick_seconds_sum'))).toBeCloseTo(20.0062, 6);
  });

  test('a failover is told in its phases, on the node that did it', async () => {
    const measures = new Measures();
    measures.elected(1000, 1200);
    const promotion = { kind: 'promote', startedAt: 1250 };
    measures.jobFinished({ ...promotion, outcome: { ok: false, endedAt: 1300 } });
    const done = { ...promotion, outcome: { ok: true, endedAt: 1450 } };
    measures.jobFinished(done);
    // Without an election of its own there is nothing that it took over.
    measures.jobFinished(done);
    const outcome = { ok: true, endedAt: 300 };
    measures.jobFinished({ kind: 'handover', startedAt: 0, stoppingSince: 70, outcome });
    const found = values(await metricsText(primary({ measures })));
    const sum = (phase: string): string | undefined =>
      found.get(`tenure_failover_phase_seconds_sum{phase="${phase}"}`);
    expect(
      ['elect', 'promote', 'takeover', 'checkpoint', 'release'].map((phase) => sum(phase)),
    ).toEqual(['0.2', '0.4', '0.45', '0.07', '0.23']);
    expect(found.get('tenure_failover_phase_seconds_count{phase="takeover"}')).toBe('1');
    expect(found.get('tenure_jobs_total{job="promote",outcome="ok"}')).toBe('2');
    expect(found.get('tenure_jobs_total{job="promote",outcome="failed"}')).toBe('1');
  });

  test('requests to etcd, missed renewals, tools, guard, rule', async () => {
    const measures = new Measures(() => ({ running: 1, started: 7 }));
    measures.request('read', 'answered', 4);
    measures.request('write', 'failed', 1000);
    measures.renewalsMissed += 1;
    const found = values(await metricsText(primary({ measures })));
    expect(Object.fromEntries(found)).toMatchObject({
      'tenure_etcd_requests_total{kind="read",outcome="answered"}': '1',
      'tenure_etcd_requests_total{kind="write",outcome="failed"}': '1',
      'tenure_etcd_requests_total{kind="write",outcome="answered"}': '0',
      'tenure_etcd_request_seconds_sum{kind="write"}': '1',
      tenure_lease_renewals_missed_total: '1',
      tenure_child_processes: '1',
      tenure_child_processes_started_total: '7',
      'tenure_guard_state{state="armed"}': '1',
      'tenure_guard_state{state="fired"}': '0',
      'tenure_rule{rule="lead.steady"}': '1',
      'tenure_watchdog_state{state="off"}': '1',
      'tenure_watchdog_state{state="failed"}': '0',
      tenure_unconfirmed_commits: '0',
    });
    expect(Number(found.get('process_resident_memory_bytes'))).toBeGreaterThan(1e6);
  });

  test('names that come from people cannot break the format', async () => {
    const text = await metricsText(primary({ scope: 'a"b\\c\nd' }));
    expect(text.split('\n')[2]).toBe('patroni_version{scope="a\\"b\\\\c\\nd",name="n1"} 40104');
  });
});

test('timers that ran their time say how late they were; those cut short do not', async () => {
  const measures = new Measures();
  const clock = new RealClock((ms) => measures.lateness.observe(ms));
  const control = new AbortController();
  const cut = clock.wait(60_000, control.signal);
  await clock.wait(1);
  control.abort();
  await cut;
  const found = values(await metricsText(primary({ measures })));
  expect(found.get('tenure_event_loop_delay_seconds_count')).toBe('1');
});

describe('metrics of the cluster status', () => {
  const scraped = async (
    changes: Parameters<typeof clusterStatus>[0],
  ): Promise<Record<string, string>> =>
    Object.fromEntries(values(await metricsText(primary(), clusterStatus(changes))));

  test('describe the cluster, and the PostgreSQL of the scraped node', async () => {
    expect(
      await scraped({ members: [leader(), standby('n2'), down(standby('n3'))] }),
    ).toMatchObject({
      failover_state: '1',
      failover_total: '2',
      failover_recoveries_total: '3',
      failover_health_check_failures_total: '9',
      failover_primary_healthy: '1',
      'failover_standby_healthy{standby="n2"}': '1',
      'failover_standby_healthy{standby="n3"}': '0',
      tenure_synchronous_standbys: '1',
      tenure_failover_candidates: '1',
      'tenure_slot_retained_bytes{slot="n2",type="physical"}': '4096',
      tenure_wal_disk_free_bytes: '600',
      tenure_archive_failing: '1',
      'tenure_connections{state="idle"}': '5',
    });
    expect(await scraped({ source: 'n2' })).toMatchObject({
      tenure_replication_lag_bytes: '48',
      tenure_replication_lag_seconds: '0.25',
    });
  });

  test('tell a lost primary from a cluster that is all down', async () => {
    expect(await scraped({ leader: null })).toMatchObject({
      failover_state: '1',
      failover_primary_healthy: '0',
    });
    expect((await scraped({ members: clusterStatus().members.map(down) })).failover_state).toBe(
      '0',
    );
  });

  test('omit what is unknown or old', async () => {
    const found = await scraped({ members: [{ ...down(leader()), server: leader().server }] });
    expect(found).not.toHaveProperty('tenure_wal_disk_free_bytes');
    expect(found).not.toHaveProperty('tenure_synchronous_standbys');
    expect(await scraped({ etcd: { reachable: false, lastReadAt: null } })).not.toHaveProperty(
      'failover_total',
    );
  });
});

describe('what is exposed', () => {
  const all = [...PATRONI_METRICS, ...OWN_METRICS, ...CLUSTER_METRICS, ...SERVER_METRICS];

  test('has names and labels that Prometheus takes, each name once', async () => {
    expect(new Set(all.map(({ name }) => name)).size).toBe(all.length);
    for (const line of (await metricsText(primary(), clusterStatus()))
      .split('\n')
      .filter(Boolean)) {
      expect(line).toMatch(
        /^(?:# (?:HELP|TYPE) .+|[a-z_]+\{[a-z]+="[^"]*"(?:,[a-z]+="[^"]*")*\} -?[\d.e+]+)$/,
      );
    }
    for (const { name, type } of all)
      expect([name, /_total$/.test(name)]).toEqual([
        name,
        type === 'counter' && !name.startsWith('patroni_'),
      ]);
  });

  test('is what docs/reference/metrics.md says (node scripts/build/generate-docs.ts writes it)', () => {
    const path = join(import.meta.dirname, '../../docs/reference/metrics.md');
    expect(readFileSync(path, 'utf8')).toBe(metricsMarkdown());
  });

  test('comes over HTTP as Prometheus asks for it', async () => {
    const { url } = await serve(primary());
    const answer = await fetch(`${url}/metrics`);
    expect(answer.status).toBe(200);
    expect(answer.headers.get('content-type')).toBe('text/plain; version=0.0.4; charset=utf-8');
    expect(patronis(await answer.text())).toEqual(patronis(await metricsText(primary())));
  });
});
