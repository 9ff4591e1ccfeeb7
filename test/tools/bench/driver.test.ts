/** The benchmarks' driver: rounds in turns, the table, goals, and the write outage. */
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { parseOptions } from '../../../scripts/bench/options.ts';
import { timeOutage } from '../../../scripts/bench/outage.ts';
import { PRESETS, type Preset } from '../../../scripts/bench/presets.ts';
import { json, markdown, misses } from '../../../scripts/bench/report.ts';
import { Run, type SideBySide } from '../../../scripts/bench/rounds.ts';
import { type Figure, figure, type Row, type Turn } from '../../../scripts/bench/rows.ts';
import { faultTable } from '../../../scripts/bench/sick/table.ts';
import { summary } from '../../../scripts/bench/statistics.ts';
import { pause, Writer } from '../../support/lab/index.ts';
import { sampleSettings } from '../../support/lab/sample.ts';

const OUTAGE = figure('outage', 's', 0.15);

beforeEach(() => vi.spyOn(console, 'error').mockImplementation(() => {}).mockRestore);

/** Plays one row, whose rounds give the values of each subject. */
async function play(
  line: Figure,
  values: Record<string, readonly number[]>,
  { lost, mayLoseRows = false }: { lost?: number; mayLoseRows?: boolean } = {},
) {
  const rounds = String(Object.values(values)[0]?.length);
  const run = new Run(parseOptions(PRESETS.lab as Preset, ['--rounds', rounds]));
  const row: Row<Turn> = {
    figures: { one: line },
    mayLoseRows,
    measure: async ({ subject, round }) => ({
      values: { one: values[subject.label]?.[round - 1] },
      ...(lost !== undefined && { lost }),
    }),
  };
  const subjects = Object.keys(values).map((label) => ({ label, version: label }));
  const error = await run.repeat(row, subjects, (turn) => turn).catch((found: Error) => found);
  return { run, error };
}

it('sums up few samples by median, least and largest', () => {
  expect(summary([3, 1, 10])).toEqual({ median: 3, min: 1, max: 10, count: 3 });
  expect(summary([4, 1, 3, 2])).toEqual({ median: 2.5, min: 1, max: 4, count: 4 });
  expect(summary([])).toBeUndefined();
});

describe('the rounds', () => {
  it('take turns, and give medians, lost rows and the ratio', async () => {
    const values = { ours: [0.2, 0.3, 0.25], theirs: [2, 3, 2.5] };
    const { run } = await play(OUTAGE, values, { lost: 1, mayLoseRows: true });
    const order = run.rounds.map(({ subject }) => subject.label).join();
    expect(order).toBe('ours,theirs,theirs,ours,ours,theirs');
    expect(markdown(run)).toEqual([
      '| measured | goal | ours: median (min–max) | rows lost | theirs: median (min–max) | rows lost | theirs ÷ ours |',
      '| --- | --- | --- | --- | --- | --- | --- |',
      '| outage | ≤ 0.15 s | 0.25 s (0.20–0.30) | 3 | 2.50 s (2.00–3.00) | 3 | 10.00 |',
    ]);
    expect(JSON.parse(json(run)).daemons[1].rows.one.samples[0]).toEqual({ value: 2, lost: 1 });
  });

  it('keep a zero, and have no ratio with it or with one subject', async () => {
    const logins = figure('logins', '', 0);
    const two = await play(logins, { ours: [0], theirs: [4] });
    expect(markdown(two.run)[2]).toBe('| logins | ≤ 0 | 0 (0–0) | 4 (4–4) | – |');
    expect(markdown((await play(logins, { ours: [0] })).run)[2]).toBe('| logins | ≤ 0 | 0 (0–0) |');
  });

  it('side by side wait for each other, and go on after one has failed', async () => {
    const run = new Run(parseOptions(PRESETS.sick as Preset, []));
    const ready: string[] = [];
    const row = (id: string, failing = ''): Row<SideBySide> => ({
      figures: { [id]: figure(id), commits: OUTAGE, copies: OUTAGE },
      async measure({ subject: { label }, untilAllAreReady }) {
        if (label === 'theirs') await pause(20);
        if (label === failing) throw new Error('it did not start');
        ready.push(label);
        await untilAllAreReady();
        return { values: { [id]: ready.length, commits: 50 } };
      },
    });
    const subjects = [{ label: 'ours' }, { label: 'theirs' }];
    for (const one of [row('a', 'theirs'), row('b')]) await run.repeatSideBySide(one, subjects);
    expect(faultTable(run).slice(2)).toEqual([
      '| a | 1.0 | failed | 50 | failed | – | failed |',
      '| b | 3.0 | 3.0 | 50 | 50 | – | – |',
    ]);
  });

  it('end at a lost row, whose round still counts', async () => {
    const { run, error } = await play(OUTAGE, { ours: [0.2, 0.3] }, { lost: 2 });
    expect(error).toBeInstanceOf(Error);
    expect(run.rounds).toMatchObject([{ failure: 'VIOLATION: 2 acknowledged rows were lost' }]);
    expect(markdown(run)[2]).toContain('| 0.20 s (0.20–0.20); 1 rounds failed | 2 |');
  });
});

const TWICE = figure('CPU', '%', { timesPatroni: 2 });

it.each([
  ['the median counts', OUTAGE, { ours: [0.1, 0.15, 0.4] }, 0],
  ['it is above', OUTAGE, { ours: [0.1, 0.16, 0.4] }, 1],
  ['Patroni has none', OUTAGE, { patroni: [30] }, 0],
  ['one round is too long', figure('', 's', { max: 0.9 }), { ours: [0.3, 0.4, 0.95] }, 1],
  ['a higher rate is better', figure('', '1/s', 100), { ours: [101] }, 0],
  ['a lower rate is worse', figure('', '1/s', 100), { ours: [99] }, 1],
  ["twice Patroni's is allowed", TWICE, { ours: [3], patroni: [1.5] }, 0],
  ['more than that is not', TWICE, { ours: [3.1], patroni: [1.5] }, 1],
  ['Patroni was not measured', TWICE, { ours: [3.1] }, 0],
])('goals: %s', async (_because, line, values, missed) => {
  expect(misses((await play(line, values)).run)).toHaveLength(missed);
});

it('times an outage that begins after the former primary has answered again', async () => {
  const writer = new Writer({
    everyMs: 1,
    retryMs: 1,
    open: () => ({}),
    close: () => {},
    insert: async (_connection, id) => {
      if (id === 100) await pause(400);
      return { server: id < 100 ? 'old' : 'new' };
    },
  });
  const { seconds } = await timeOutage(writer, {
    inject: async () => {},
    rowsAfter: 5,
    counts: ({ server }) => server === 'new',
  }).finally(() => writer.stop());
  expect(seconds).toBeGreaterThan(0.39);
});

it("changes one of the sample's settings for a row, and keeps the others", () => {
  expect(sampleSettings({ tenure: { takeover_after: '300ms' } })).toMatchObject({
    ttl: 30,
    synchronous_mode: 'quorum',
    tenure: { takeover_after: '300ms', standby_timeout: '2s', hang_timeout: '10s' },
  });
});
