/** Takes out of etcd.yml what would found a cluster at each start without data, as a recovery by hand leaves behind. */
import type { Layout } from '../layout.ts';
import { editYaml } from '../settings.ts';
import type { Log } from './data-directory.ts';

export async function repairEtcdFile(layout: Layout, log: Log): Promise<void> {
  const existing = { 'initial-cluster-state': 'existing', 'force-new-cluster': undefined };
  if (await editYaml(layout.etcd, existing))
    log(`changed ${layout.etcd}, so that etcd cannot found a second cluster`);
}
