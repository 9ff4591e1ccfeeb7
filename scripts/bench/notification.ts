/** From the freeze of the primary's node until a webhook has the failover's message. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '../../test/support/lab/index.ts';
import { startReceiver } from '../../test/support/lab/receiver.ts';
import { isPatroni } from './daemons.ts';
import type { Measurement } from './measurement.ts';
import { DEADLINE_MS, type Stage } from './stage.ts';

export const failoverNotification: Measurement = {
  rows: ['notification'],
  settings: 'takeover',
  round: async (stage) => {
    if (isPatroni(stage.daemon)) return { samples: {} };
    const receiver = await startReceiver();
    const folder = stage.lab.path('secrets');
    try {
      mkdirSync(folder, { recursive: true });
      writeFileSync(join(folder, 'notify-webhook'), receiver.url);
      await useSecrets(stage, folder);
      const primary = await stage.ready();
      const from = performance.now();
      primary.freeze();
      const { arrivedAt } = await waitFor("the failover's message", DEADLINE_MS, () =>
        receiver.messages.find(({ failover }) => failover?.from === primary.name),
      );
      await primary.killEverything();
      await primary.start();
      await stage.settled();
      return { samples: { notification: { value: (arrivedAt - from) / 1000 } } };
    } finally {
      rmSync(folder, { recursive: true, force: true });
      receiver.close();
    }
  },
};

async function useSecrets({ cluster }: Stage, folder: string): Promise<void> {
  for (const node of cluster.nodes) {
    node.configure({ tenure: { secrets_dir: folder } });
    node.daemon?.signal('SIGHUP');
    const delivers = async (): Promise<boolean> =>
      (await node.rest('/api/db/notifications/test', { method: 'POST' })).text.includes(
        'status 200',
      );
    await waitFor(`a test message from ${node.name}`, DEADLINE_MS, delivers, 500);
  }
}
