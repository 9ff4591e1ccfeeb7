/** Keeps a database machine's secret files and the key in etcd in line with each other. */

import { clock } from '../../base/clock.ts';
import { scaled } from '../../base/time-scale.ts';
import type { Snapshot } from '../cluster.ts';
import type { Duty, DutyContext } from '../duty.ts';
import { writeLocalSecrets } from './files.ts';
import { secretNames, versionOf } from './secrets.ts';
import { openSecrets, updateSecrets } from './store.ts';

/** A file that was deleted by hand is back after this long. */
const RECHECK_MS = scaled(30_000);

export function secretsDuty(context: DutyContext): Duty {
  let applied: { readonly value: string | undefined; readonly at: number } | null = null;
  return {
    name: 'update the secrets',
    async follow(snapshot: Snapshot): Promise<void> {
      const cluster = context.cluster();
      const { layout, witness } = cluster.machine;
      const value = snapshot.secrets?.value;
      if (witness) return;
      if (applied && applied.value === value && clock.now() - applied.at < RECHECK_MS) return;
      applied = null;
      const { secrets, stored } = await openSecrets(layout, snapshot);
      if (await writeLocalSecrets(layout, secrets)) {
        context.requestReload();
        context.log(`secrets: ${secretNames(secrets).join(', ') || 'none'}`);
      }
      if (versionOf(secrets) !== versionOf(stored)) {
        await updateSecrets(cluster, (all) => all);
        context.log('stored the secrets that etcd lacked');
      }
      applied = { value, at: clock.now() };
    },
  };
}
