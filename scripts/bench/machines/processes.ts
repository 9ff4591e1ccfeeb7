/** Faults of the primary's processes, and a switchover. The machine and its etcd member stay up. */
import { isAlive, waitFor } from '../../../test/support/lab/index.ts';
import { outageMeasurement } from './outage.ts';
import { STEP_MS } from './site.ts';

export const killed = outageMeasurement({
  row: 'machines-killed',
  inject: ({ primary }) => primary.killEverything(),
});

export const frozen = outageMeasurement({
  row: 'machines-frozen',
  inject: async ({ primary }) => primary.freeze(),
});

export const postmasterKilled = outageMeasurement({
  row: 'machines-postmaster',
  inject: async ({ primary }) => {
    primary.killPostmaster();
    // Its backends go on committing until they notice.
    const orphans = primary.postgresProcesses();
    await waitFor('the end of the backends', STEP_MS, () => !orphans.some(isAlive));
  },
  mayStay: true,
});

export const switchover = outageMeasurement({
  row: 'machines-switchover',
  inject: ({ primary }) => primary.switchOver(STEP_MS),
});
