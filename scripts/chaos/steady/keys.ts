/** Watches a key of the tutorial's cluster on every machine's etcd member. */
import { z } from 'zod';
import { etcdctl, etcdctlOptions } from '../../../test/machines/etcd/etcdctl.ts';
import type { NetworkedSite } from '../../../test/machines/networked-site.ts';
import { waitFor } from '../../../test/support/lab/index.ts';
import { KeyWatch } from '../key-watch.ts';

const WAIT_MS = 60_000;
const Found = z.object({ kvs: z.tuple([z.object({ mod_revision: z.number() })]) });

/** The watch begins with the present value, which shows that it works. A silent watch would pass for a steady key. */
export async function watchKey({ lab, machines }: NetworkedSite, name: string): Promise<KeyWatch> {
  const key = `/service/shop/${name}`;
  const { kvs } = await waitFor(key, WAIT_MS, async () =>
    Found.parse(JSON.parse(await etcdctl(machines[0], 'get', key, '-w', 'json'))),
  );
  const watch = KeyWatch.on(lab, machines.map(etcdctlOptions), key, kvs[0].mod_revision);
  await waitFor(`a watch on ${key}`, WAIT_MS, () => watch.holdings().length > 0);
  return watch;
}
