import { describe, expect, it } from 'vitest';
import { trends } from '../../../scripts/chaos/machines/growth.ts';
import { announcedLoss, Ledger } from '../../../scripts/chaos/machines/ledger.ts';
import {
  FAULTS,
  formatStep,
  OPERATIONS,
  parseStep,
  stepsOf,
} from '../../../scripts/chaos/machines/schedule.ts';
import { keyOf } from '../../../scripts/chaos/rows.ts';
import { write } from './histories.ts';

describe('the steps of chaos on machines', () => {
  const drawn = (seed: number) => {
    const steps = stepsOf(seed);
    return Array.from({ length: 22 }, () => steps.next().value);
  };

  it('depend on the seed alone, and have every kind', () => {
    expect(drawn(1)).toEqual(drawn(1));
    expect(drawn(1)).not.toEqual(drawn(2));
    const kinds = drawn(1).flatMap(({ operation, fault }) => [operation?.kind, fault?.kind]);
    expect(kinds).toEqual(expect.arrayContaining([...OPERATIONS, ...FAULTS]));
  });

  it('can be repeated from their printed form', () => {
    const steps = [1, 2, 3, 4].flatMap(drawn);
    expect(steps.map(formatStep).map(parseStep)).toEqual(steps);
  });

  it.each(['', 'reboot', 'drain+upgrade', 'drain@3', 'power-loss:db1', 'power-loss+full-disk'])(
    'refuse "%s"',
    (text) => {
      expect(() => parseStep(text)).toThrow(`found "${text}"`);
    },
  );
});

describe('the ledger', () => {
  const before = write('db1', 1, 1000);
  const abandoned = write('db1', 1, 6000);
  const first = write('db2', 2, 9000);
  const second = write('db2', 2, 9500);
  const keys = (...rows: (typeof first)[]) => new Set(rows.map(keyOf));
  const ledgerOf = (rows = [before, abandoned, first, second]) => {
    const ledger = new Ledger();
    for (const row of rows) ledger.add(row);
    return ledger;
  };
  const ONE_LOST = [expect.stringMatching(/^1 acknowledged rows are lost/)];

  it('reports a lost row once, and none that is newer than the query', () => {
    const ledger = ledgerOf();
    expect(ledger.check(keys(before, first), 9200)).toEqual(ONE_LOST);
    expect(ledger.check(keys(before, first, second), 10_000)).toEqual([]);
  });

  it.each([
    ['only the announced row', keys(before, first, second), []],
    ['a row before the target', keys(first, second), ONE_LOST],
    ['a row of the new history', keys(before, first), ONE_LOST],
  ])('judges a restore that loses %s', (_name, present, wanted) => {
    const ledger = ledgerOf();
    ledger.allowLossFrom(5000);
    expect(ledger.check(present, 10_000)).toEqual(wanted);
  });

  it('expects the undone rows after a rollback', () => {
    const ledger = ledgerOf();
    ledger.allowLossFrom(5000);
    ledger.check(keys(before, first, second), 10_000);
    ledger.expectAgain(ledger.givenUp);
    ledger.allowLossFrom(8000);
    expect(ledger.check(keys(before), 11_000)).toEqual(ONE_LOST);
  });

  it('tells a second writer from a rollback to a lower timeline', () => {
    const violations = (...rows: (typeof first)[]) => ledgerOf(rows).check(keys(...rows), 20_000);
    expect(violations(before, first, write('db3', 1, 12_000))).toEqual([]);
    expect(violations(before, first, write('db1', 1, 12_000))).toEqual([
      expect.stringMatching(/^two writers/),
    ]);
  });

  it('allows no loss to a recovery whose survivor holds every commit', () => {
    const plan = 'Any commit after 2026-03-01 14:05:00.250 UTC (0/5000000).\n  db3';
    expect(announcedLoss(`${plan} is NOT known to hold every`)).toBe(
      Date.UTC(2026, 2, 1, 14, 5, 0, 250),
    );
    expect(announcedLoss(`${plan} holds every acknowledged commit, unless`)).toBeUndefined();
  });
});

describe('growth', () => {
  const grows = (by: 'service' | 'process', ...processes: number[][]) => {
    const samples = processes.flatMap((values, index) =>
      values.map((value) => ({
        service: 'daemon',
        process: `${index}`,
        unit: 'file descriptors' as const,
        value,
      })),
    );
    return trends(samples, by).some((one) => one.grows);
  };
  const leak = [30, 35, 40, 45, 50, 55, 60, 65, 70];

  it('is seen in a process whose restarts hide it', () => {
    expect(grows('process', leak, leak, leak)).toBe(true);
  });

  it('is seen across restarts', () => {
    expect(grows('service', ...leak.map((value) => [value]))).toBe(true);
  });

  it('is not a few peaks', () => {
    expect(grows('process', [30, 31, 30, 29, 30, 32, 80, 31, 90])).toBe(false);
  });
});
