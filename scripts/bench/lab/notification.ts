/** From the freeze of the primary's node until a webhook has the failover's message. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '../../../test/support/lab/index.ts';
import { startReceiver } from '../../../test/support/lab/receiver.ts';
import { figure, isPatroni, type Row } from '../rows.ts';
import { type DaemonTurn, STEP_MS, startOnLoopback } from './site.ts';

export const notification: Row<DaemonTurn> = {
  figures: { notification: figure('node frozen, until the webhook has the failover', 's', 15) },
  measure: async (turn) => {
    if (isPatroni(turn.subject)) return { values: {} };
    const receiver = await startReceiver();
    turn.lab.onClose(async () => receiver.close());
    const folder = turn.lab.path('secrets');
    writeFileSync(join(folder, 'notify-webhook'), receiver.url);
    const config = { tenure: { secrets_dir: folder } };
    const { cluster, primary } = await startOnLoopback(turn, { mode: 'takeover', config });
    for (const node of cluster.nodes) {
      const test = () => node.rest('/api/db/notifications/test', { method: 'POST' });
      const delivers = async (): Promise<boolean> => (await test()).text.includes('status 200');
      await waitFor(`a test message from ${node.name}`, STEP_MS, delivers, 500);
    }
    const from = performance.now();
    primary.freeze();
    const { arrivedAt } = await waitFor("the failover's message", STEP_MS, () =>
      receiver.messages.find(({ failover }) => failover?.from === primary.name),
    );
    return { values: { notification: (arrivedAt - from) / 1000 } };
  },
};
