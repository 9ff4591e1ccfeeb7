/** When stale responses count as a restore of etcd (rule S3, field D20). */
import { expect, it } from 'vitest';
import { Histories } from '../../../src/store/reset/histories.ts';
import { ManualClock } from '../manual-clock.ts';

const header = (revision: number) => ({ clusterId: 'c', revision, raftTerm: 2 });
const OPTIONS = { timeoutMs: 3000, forgetAfterMs: 13_000, notBefore: header(85) };

/** Whether a reset is accepted if stale responses follow a good one after these pauses, in ms. */
function isAnother(pauses: readonly number[]): boolean {
  const clock = new ManualClock();
  const histories = new Histories(clock, 1);
  histories.refusal(header(85), 'read', OPTIONS);
  for (const ms of pauses) {
    clock.advance(ms);
    histories.refusal(header(81), 'read', OPTIONS);
    histories.failed(0, 'read', OPTIONS);
  }
  return histories.header(header(81)).clusterId !== 'c';
}

it.each([
  ['no reset while a lease may be alive', [100, 6000, 6000], false],
  ['a reset once all leases have expired', [100, 6000, 6000, 1000], true],
  ['no reset on the first response after an outage', [14_000], false],
  ['no reset on a stale response before and after an outage', [100, 14_000], false],
  ['a reset after etcd had time to catch up', [100, 14_000, 2100], true],
  ['a reset even if responses are always far apart', [100, 14_000, 14_000], true],
])('%s', (_name, pauses, expected) => {
  expect(isAnother(pauses)).toBe(expected);
});
