/** Planned hand-overs: switchover over REST, idle and under load, and SIGTERM of the leader's daemon. */
import type { Node } from '../../test/support/lab/index.ts';
import { type Fault, playFault } from './fault.ts';
import type { Measurement } from './measurement.ts';
import { pgbench } from './pgbench.ts';
import { DEADLINE_MS } from './stage.ts';

/** The daemon's answer is awaited, but not part of the outage. */
export async function switchover(primary: Node): Promise<void> {
  await primary.switchOver(DEADLINE_MS);
}

function measurement(fault: Fault): Measurement {
  return {
    rows: [fault.row],
    settings: 'default',
    round: async (stage) => {
      const { sample, story } = await playFault(stage, fault);
      return { samples: { [fault.row]: sample }, stories: [story] };
    },
  };
}

export const idleSwitchover = measurement({ row: 'switchover', inject: switchover });

export const loadedSwitchover = measurement({
  row: 'switchover-load',
  prepare: ({ lab, cluster }, primary) => pgbench(lab, primary, cluster.haproxy.ports.primary),
  inject: switchover,
});

export const terminated = measurement({
  row: 'sigterm',
  inject: (primary) => primary.stop(DEADLINE_MS),
  after: async (_stage, old) => {
    await old.start();
  },
});

export const pooledSwitchover: Measurement = {
  ...measurement({
    row: 'switchover-pooler',
    pooled: true,
    prepare: ({ lab, cluster }, primary) => pgbench(lab, primary, cluster.pgbouncer.port),
    inject: switchover,
  }),
  settings: 'pooler',
  roundsFactor: 4,
};
