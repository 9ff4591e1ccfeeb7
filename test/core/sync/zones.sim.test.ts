/** Whole simulated clusters with zone tags. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Checks } from '../../sim/checks/checks.ts';
import { SimNode } from '../../sim/node.ts';
import { generate } from '../../sim/schedule.ts';
import { Simulation } from '../../sim/simulation.ts';
import { withZones } from '../../sim/tags.ts';

const SEEDS = Array.from({ length: 4 }, (_, index) => `zones-${index}`);

afterEach(() => vi.restoreAllMocks());

/** Counts commits by whether another zone has them when they are acknowledged, once a standby is required there. */
function countCommits(): { remote: number; local: number } {
  const counts = { remote: 0, local: 0 };
  const nodes = vi.spyOn(SimNode.prototype, 'startDaemon').mock.contexts as SimNode[];
  const { acknowledged } = Checks.prototype;
  vi.spyOn(Checks.prototype, 'acknowledged').mockImplementation(function (
    this: Checks,
    machine,
    record,
  ) {
    acknowledged.call(this, machine, record);
    const zone = nodes.find(({ name }) => name === machine.name)?.tags.zone;
    const remote = nodes.filter(({ tags }) => tags.zone !== zone);
    const required = remote.some(({ name }) => machine.server.commits.names.includes(name));
    if (counts.remote === 0 && !required) return;
    counts[remote.some(({ disk }) => disk.wal.holds(record)) ? 'remote' : 'local'] += 1;
  });
  return counts;
}

describe.each(['on', 'quorum'] as const)('synchronous_mode %s', (synchronous) => {
  it.each(SEEDS)(
    'confirms every commit in another zone through switchovers: %s',
    async (seed) => {
      const schedule = generate(seed, [3, 5], ['switchover'], { synchronous, tagged: false });
      const timing = { ttl: 30, loop_wait: 10, retry_timeout: 10 };
      const counts = countCommits();
      const { violations } = await new Simulation(withZones({ ...schedule, timing }), false).run();
      expect(violations).toEqual([]);
      expect(counts.remote).toBeGreaterThan(0);
      expect(counts.local).toBe(0);
    },
    120_000,
  );

  it.each(SEEDS)(
    'keeps all invariants and recovers from random faults: %s',
    async (seed) => {
      const schedule = withZones(generate(seed, [3, 5], [], { synchronous }));
      expect((await new Simulation(schedule, false).run()).violations).toEqual([]);
    },
    120_000,
  );
});
