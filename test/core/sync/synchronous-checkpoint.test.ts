/** The primary serves clients during the checkpoint before a planned stop, which may take minutes. */
import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import * as given from '../observations.ts';
import { done, leading, sender } from './synchronous-scenes.ts';

const sync = { leader: 'n1', standbys: ['n2'], quorum: 0, modRevision: 7 };
const lostStandby = leading({
  sync,
  names: 'n2',
  senders: [sender('n3')],
  sql: { commitsWait: true },
});

it.each([
  ['handover', false],
  ['handover', true],
  ['restart', false],
] as const)(
  'a dead synchronous standby is replaced before a %s (daemon stopping: %s)',
  (kind, stopping) => {
    const job = {
      ...given.ended(kind, true, ''),
      outcome: null,
      stage: 'before-stop' as const,
      startedAt: given.NOW - 5000,
    };
    const seen = { ...lostStandby, job, stopping };
    expect(decide(seen).rule).toMatch(/^sync\./);
    expect(done(seen)).toEqual(done(lostStandby));
    expect(done({ ...seen, job: { ...job, stage: 'stopping' } })).toEqual([]);
  },
);
