/** "No takeover without a fault", as chaos on machines judges it. */
import { expect, it } from 'vitest';
import { Failovers, totalsOf } from '../../../scripts/chaos/machines/failovers.ts';
import type { FailoverRecord } from '../../../src/protocol/failover-record.ts';

/** db2 replaces db1, at that second and after an outage of two. */
const record = (second: number, changes: Partial<FailoverRecord> = {}): FailoverRecord => ({
  timeline: 2,
  kind: 'failover',
  from: 'db1',
  to: 'db2',
  cause: 'takeover: PostgreSQL and the daemon of db1 do not answer',
  at: new Date(second * 1000).toISOString(),
  phases: [{ name: 'detection', ms: 2000 }],
  bytesLost: 0,
  bytesLostExact: true,
  ...changes,
});
const expiry = (second: number) => record(second, { cause: 'the lease of db1 expired' });
const on = (machine: string, endsLeases = false) => ({
  what: `a fault of ${machine}`,
  machines: [machine],
  endsLeases,
});

it.each([
  ['a takeover without any fault', [], record(105), undefined],
  ["a takeover during the primary's fault", [on('db1')], record(105), 'a fault of db1'],
  ['a takeover before the fault', [on('db1')], record(99), undefined],
  ['a takeover while the machine returns', [on('db1')], record(141), 'a fault of db1'],
  ['a takeover long after the fault', [on('db1')], record(143), undefined],
  ["a takeover during a standby's fault", [on('db3', true)], record(105), undefined],
  ['an expiry without any fault', [], expiry(105), undefined],
  ["an expiry after the primary's fault", [on('db1')], expiry(200), 'a fault of db1'],
  ["an expiry during a standby's fault", [on('db3')], expiry(105), undefined],
  ['an expiry while etcd is disturbed', [on('db3', true)], expiry(105), 'a fault of db3'],
  ['an expiry while etcd has no quorum', [on('db3'), on('db2')], expiry(105), 'a fault of db3'],
])('explains %s', (_name, causes, failover, explanation) => {
  const failovers = new Failovers();
  for (const cause of causes) failovers.expect(cause, 100_000)(110_000);
  failovers.add([failover]);
  expect(failovers.judge()).toEqual([{ record: failover, explanation }]);
});

it('judges each failover once, no switchover, and none by a cause from before the last check', () => {
  const failovers = new Failovers();
  failovers.expect(on('db1'), 0);
  const history = [record(1), record(2, { kind: 'switchover' })];
  failovers.add([...history, ...history]);
  const first = failovers.judge();
  failovers.add([...history, record(3), record(4), expiry(5)]);
  expect(totalsOf([...first, ...failovers.judge()])).toBe(
    'takeovers: 1 with a fault, 2 without; other failovers: 0 with a fault, 1 without',
  );
});
