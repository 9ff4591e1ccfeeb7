/** The loss of the primary's node in quorum mode. A daemon without takeover waits for the lease. */
import { playFault } from './fault.ts';
import type { Measurement } from './measurement.ts';

export const killedInQuorumMode: Measurement = {
  rows: ['takeover-killed'],
  settings: 'takeover',
  round: async (stage) => {
    const { sample, story } = await playFault(stage, {
      row: 'takeover-killed',
      inject: (primary) => primary.killEverything(),
      after: async (_stage, old) => {
        await old.start();
      },
    });
    return { samples: { 'takeover-killed': sample }, stories: [story] };
  },
};

export const frozenInQuorumMode: Measurement = {
  rows: ['takeover-frozen'],
  settings: 'takeover',
  round: async (stage) => {
    const { sample, story } = await playFault(stage, {
      row: 'takeover-frozen',
      inject: async (primary) => primary.freeze(),
      // The node is reset, as a hung machine would be. `npm run takeovers` lets it continue instead.
      after: async (_stage, old) => {
        await old.killEverything();
        await old.start();
      },
    });
    return { samples: { 'takeover-frozen': sample }, stories: [story] };
  },
};
