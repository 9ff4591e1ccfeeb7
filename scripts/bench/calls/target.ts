/** What users call, on a small and a large cluster, and what the clients of PgBouncer see of a new primary. */
import { type Lab, withLab } from '../../../test/support/lab/index.ts';
import { saveLogs } from '../../lib/logs.ts';
import type { Run } from '../rounds.ts';
import type { Target } from '../target.ts';
import { CALLS, timeCalls } from './calls.ts';
import { fill, startCluster } from './cluster.ts';
import { POOL_CLIENTS, settle, startSite } from './pool-clients.ts';

const THREE_MACHINES = { label: 'PgBouncer on 3 machines' };

/** Saves the logs if `work` fails, or if they were asked for. */
function inLab(run: Run, name: string, work: (lab: Lab) => Promise<void>): Promise<void> {
  return withLab(async (lab) => {
    let failed = true;
    try {
      await work(lab);
      failed = false;
    } finally {
      if (failed || run.options.logs !== undefined)
        console.error(saveLogs(lab, run.options.logs, name));
    }
  });
}

export const target: Target = {
  rows: [...CALLS, ...POOL_CLIENTS],
  async play(run, rows) {
    const { members, databases } = run.options;
    const calls = CALLS.filter((row) => rows.includes(row));
    const changes = POOL_CLIENTS.filter((row) => rows.includes(row));
    if (calls.length > 0)
      await inLab(run, 'calls', async (lab) => {
        const machines = await startCluster(lab, members);
        await timeCalls(run, calls, { lab, machines, subject: { label: `${members} members` } });
        if (databases === 0) return;
        await fill(machines, databases);
        await timeCalls(run, calls, {
          lab,
          machines,
          subject: { label: `With ${databases} databases` },
        });
      });
    if (changes.length > 0)
      await inLab(run, 'pool-clients', async (lab) => {
        const site = await startSite(lab);
        for (const row of changes) await run.repeat(row, [THREE_MACHINES], () => settle(site));
      });
  },
};
