import { expect, it } from 'vitest';
import {
  FAILING_MS,
  type Outcome,
  PathHistory,
} from '../../../src/machines/routes/path-history.ts';
import { Random } from '../../sim/random.ts';

function probe(history: PathHistory, ms: number, outcome: Outcome = 'answered'): number {
  history.begin();
  history.pass(ms);
  history.end(outcome);
  history.pass(200);
  return ms + 200;
}

/** Each of a probe's two flights is repeated with TCP's backoff while it is lost. @returns when the machine would act */
function secondsUntilLossy(seed: number, loss: number, baseMs: number, limitMs: number): number {
  const random = new Random(seed);
  const history = new PathHistory();
  const flight = (timeoutMs = 200): number =>
    random.chance(loss) ? timeoutMs + flight(2 * timeoutMs) : 0;
  for (let now = 0; now < limitMs;) {
    const ms = baseMs + flight() + flight();
    now += ms < 5000 ? probe(history, ms) : probe(history, 5000, 'silent');
    if (history.state.faultMs >= FAILING_MS) return now / 1000;
  }
  return Number.POSITIVE_INFINITY;
}

const SEEDS = Array.from({ length: 20 }, (_, at) => at);

it('finds a loss of 30 %, mostly within ten seconds', () => {
  const seconds = SEEDS.map((seed) => secondsUntilLossy(seed, 0.3, 0, 60_000)).sort(
    (a, b) => a - b,
  );
  expect(seconds[SEEDS.length / 2]).toBeLessThan(10);
  expect(seconds.at(-1)).toBeLessThan(30);
});

it.each([
  ['a loss of 2 % of the flights', 0.02, 0],
  ['a long distance', 0.01, 300],
])('tolerates %s for half an hour', (_what, loss, baseMs) => {
  expect(secondsUntilLossy(1, loss, baseMs, 1_800_000)).toBe(Number.POSITIVE_INFINITY);
});

it('takes one long interruption for no loss, and needs a steady path after it', () => {
  const history = new PathHistory();
  probe(history, 0);
  for (const _ of [1, 2, 3]) probe(history, 5000, 'silent');
  expect(history.state).toMatchObject({ fault: 'silent', faultMs: 15_600 });
  probe(history, 0);
  expect(history.state).toMatchObject({ fault: null, isRecovering: true, isSteady: false });
  for (let count = 0; count < 21; count++) probe(history, 0);
  expect(history.state).toMatchObject({ isRecovering: false, isSteady: true });
});

it.each<[Outcome[], string | null]>([
  [['large-packets', 'large-packets'], 'large-packets'],
  [['silent', 'large-packets'], 'silent'],
  [['silent', 'refused'], 'refused'],
  [['refused', 'large-packets'], 'large-packets'],
  [['silent', 'rejected'], null],
])('names the fault after the outcomes %j', (outcomes, fault) => {
  const history = new PathHistory();
  for (const outcome of outcomes) probe(history, 5000, outcome);
  expect(history.state.fault).toBe(fault);
});

it('trusts a path as soon as a stopped server is back', () => {
  const history = new PathHistory();
  for (let count = 0; count < 50; count++) probe(history, 0, 'refused');
  probe(history, 0);
  expect(history.state).toMatchObject({ fault: null, isRecovering: false });
});
