import { expect, it } from 'vitest';
import { examine } from '../../src/health/examine.ts';
import type { StartObstacle } from '../../src/protocol/files.ts';
import { factsWith } from '../ctl/doctor/facts.ts';

const filesWith = (obstacle: StartObstacle) => ({
  files: { known: true, value: { user: 'postgres', obstacles: [obstacle], exposed: [] } } as const,
});

it('gives the command for a data directory of another owner', () => {
  const n2 = filesWith({ kind: 'owner', subject: '/my data', problem: 'it is foreign' });
  expect(examine(factsWith({ n2 })).findings).toMatchObject([
    {
      id: 'files.prevent-start',
      member: 'n2',
      remedy: [{ command: "sudo chown postgres: '/my data'" }],
    },
  ]);
});

it('blames neither of two clocks', () => {
  const wrongClocks = [
    { name: 'n1', aheadSeconds: 0, outvoted: false },
    { name: 'n2', aheadSeconds: -600, outvoted: false },
  ];
  expect(examine(factsWith({ status: { wrongClocks } })).findings).toMatchObject([
    {
      id: 'timing.clock',
      member: null,
      problem: expect.stringContaining('n1 is 10 minutes ahead of that of n2, and no majority'),
    },
  ]);
});
