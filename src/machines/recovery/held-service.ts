/** tenure-machine on a held machine: it answers the recovery, and does none of its ordinary work. */
import type { Log } from '../etcd/data-directory.ts';
import type { Layout } from '../layout.ts';
import { listenWith } from '../service/server.ts';
import { readMachine } from '../settings.ts';
import { holdText, readHold } from './hold.ts';
import { isRecoveryRequest } from './requests.ts';
import { RecoveryWatch } from './watch.ts';

export async function serveWhileHeld(layout: Layout, log: Log): Promise<void> {
  const hold = await readHold(layout);
  if (hold === null) return;
  log(`waiting: ${holdText(hold)}`);
  const machine = await readMachine(layout);
  const watch = new RecoveryWatch(machine, log);
  const server = await listenWith(machine, log, async (request, body) => {
    if (isRecoveryRequest(request)) return await watch.answer(request, body);
    if (request.url === '/status')
      return { ready: false, applied: null, problems: [holdText(hold)] };
    throw new Error(holdText(hold));
  });
  await watch.runWhileHeld();
  server.close();
}
