/** A session of `tenurectl` for the commands that find their cluster through machine.yml. */

import { statSync } from 'node:fs';
import { clock } from '../../base/clock.ts';
import { loadClientFile } from '../../config/client.ts';
import { withoutSecrets } from '../../config/withheld-secrets.ts';
import { machineConfigFile } from '../../machines/layout.ts';
import type { Machine } from '../../machines/settings.ts';
import { HttpMemberApi } from '../../peers/member-api.ts';
import type { Session } from '../../procedures/session.ts';
import type { Terminal } from '../../procedures/terminal.ts';
import { ClusterStore } from '../../store/cluster.ts';
import { EtcdKeyValueStore } from '../../store/etcd/etcd.ts';
import { withConfirmedWrites } from '../confirmed-writes.ts';

const STORE_MS = 10_000;

interface Clients {
  /** Identifies the state of the files from which they were made. */
  readonly stamp: string;
  readonly etcd: EtcdKeyValueStore;
  readonly store: ClusterStore;
  readonly members: HttpMemberApi;
}

/** The session follows this machine's files, because a procedure may change etcd's voters, certificates and passwords. */
export async function withSession<T>(
  { layout, scope }: Machine,
  terminal: Terminal,
  work: (session: Session) => Promise<T>,
): Promise<T> {
  const path = machineConfigFile(layout);
  // The previous clients stay open for their requests in flight.
  const open: Clients[] = [];
  const current = (): Clients => {
    const stamp = [layout.machine, layout.tenure, layout.caCert, layout.cert, layout.key]
      .map((file) => statSync(file, { throwIfNoEntry: false })?.mtimeMs)
      .join();
    if (open[0]?.stamp === stamp) return open[0];
    const config = loadClientFile(path);
    const etcd = new EtcdKeyValueStore({ ...config.store, shortLived: true }, clock);
    const options = { namespace: config.namespace, scope, clock, retryTimeoutMs: STORE_MS };
    const warn = (text: string): void => terminal.warn(`Warning: ${text}`);
    const store = new ClusterStore(etcd, { ...options, configHistory: { withoutSecrets, warn } });
    const clients = { stamp, etcd, store, members: new HttpMemberApi(config) };
    open.unshift(clients);
    for (const former of open.splice(2)) former.etcd.close();
    return clients;
  };
  const store: Session['store'] = {
    read: async (...args) => await current().store.read(...args),
    writeFailover: async (...args) => await current().store.writeFailover(...args),
    deleteFailover: async (...args) => await current().store.deleteFailover(...args),
    replaceConfig: async (...args) => await current().store.replaceConfig(...args),
    readConfigHistory: async () => await current().store.readConfigHistory(),
    removeCluster: async (...args) => await current().store.removeCluster(...args),
    writeProcedure: async (...args) => await current().store.writeProcedure(...args),
    writeDrained: async (...args) => await current().store.writeDrained(...args),
    writeList: async (...args) => await current().store.writeList(...args),
    leaseRemaining: async (...args) => await current().store.leaseRemaining(...args),
  };
  const members: Session['members'] = {
    send: async (...args) => await current().members.send(...args),
  };
  try {
    return await work(withConfirmedWrites({ clock, scope, terminal, store, members }));
  } finally {
    for (const { etcd } of open) etcd.close();
  }
}
