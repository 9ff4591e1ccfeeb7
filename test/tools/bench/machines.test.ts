/** The benchmark's rows on machines: their selection, settings and targets. */
import { describe, expect, it } from 'vitest';
import { machineMeasurements } from '../../../scripts/bench/machines/index.ts';
import { MACHINE_ROW_IDS } from '../../../scripts/bench/machines/rows.ts';
import { parseOptions } from '../../../scripts/bench/options.ts';
import { misses } from '../../../scripts/bench/report.ts';
import { Results } from '../../../scripts/bench/results.ts';
import { rowOf } from '../../../scripts/bench/rows.ts';
import { sampleSettings } from '../../support/lab/sample.ts';

describe('the rows on machines', () => {
  it('have one measurement each', () => {
    expect(machineMeasurements(60).flatMap(({ rows }) => rows)).toEqual(MACHINE_ROW_IDS);
  });

  it('are selected as a group, also beside another row', () => {
    expect(parseOptions(['--rows', 'machines,sigterm'])).toMatchObject({
      rows: ['sigterm', ...MACHINE_ROW_IDS],
    });
  });

  it("change one of the sample's settings and keep the others", () => {
    expect(sampleSettings({ tenure: { takeover_after: '300ms' } })).toMatchObject({
      ttl: 30,
      synchronous_mode: 'quorum',
      tenure: { takeover_after: '300ms', standby_timeout: '2s', hang_timeout: '10s' },
    });
  });

  it.each([
    { ours: 3, patroni: 'theirs', missed: 0 },
    { ours: 3.1, patroni: 'theirs', missed: 1 },
    { ours: 3.1, patroni: undefined, missed: 0 },
  ])("hold $ours % CPU to twice Patroni's 1.5 %, if measured: $patroni", (one) => {
    const results = new Results();
    results.add('ours', { samples: { 'machines-idle-cpu': { value: one.ours } } });
    results.add('theirs', { samples: { 'machines-idle-cpu': { value: 1.5 } } });
    const found = misses([rowOf('machines-idle-cpu')], 'ours', results, one.patroni);
    expect(found).toHaveLength(one.missed);
  });
});
