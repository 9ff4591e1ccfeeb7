/** tenure-machine on a held machine: it answers the recovery, and does none of its ordinary work. */
import type { Log } from '../etcd/data-directory.ts';
import type { Layout } from '../layout.ts';
import { holdText, readHold } from '../recovery/hold.ts';
import { RecoveryWatch } from '../recovery/watch.ts';
import { readMachine } from '../settings.ts';
import { listen } from './server.ts';

export async function serveWhileHeld(layout: Layout, log: Log): Promise<void> {
  const hold = await readHold(layout);
  if (hold === null) return;
  log(`waiting: ${holdText(hold)}`);
  const machine = await readMachine(layout);
  const watch = new RecoveryWatch(machine, log);
  const server = await listen(machine, {
    layout: machine.layout,
    recovery: watch,
    log,
    status: async () => ({ ready: false, applied: null, problems: [holdText(hold)] }),
    rounds: () => {
      throw new Error(holdText(hold));
    },
  });
  await watch.runWhileHeld();
  server.close();
}
