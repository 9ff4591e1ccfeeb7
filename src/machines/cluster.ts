/** A machine's view of its cluster, through etcd and the other machines' services. */
import { createHash } from 'node:crypto';
import { clock } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { loadClientFile } from '../config/client.ts';
import { isDrained } from '../core/model/drain.ts';
import { parseJson } from '../core/model/input-limits.ts';
import type { ClusterView } from '../core/model/model.ts';
import { ETCD_DISK } from '../protocol/machine-services.ts';
import { drainedKey } from '../store/codec/drained-keys.ts';
import { type Keys, keysOf, memberKey } from '../store/codec/keys.ts';
import { decodeView } from '../store/codec/view.ts';
import { EtcdAdmin, type EtcdMember, type EtcdReading } from '../store/etcd/admin.ts';
import type { KeyValue } from '../store/keyvalue.ts';
import { describeFault, REBUILD_ADVICE } from './etcd/data-directory.ts';
import type { EtcdState } from './etcd/membership.ts';
import { hostOf, hostPort, httpsUrl, type Layout } from './layout.ts';
import { askStatus } from './protocol.ts';
import { EMPTY_REGISTRY, type Registry, registrySchema, vacated } from './registry.ts';
import { knownVoters, type Machine, readMachine } from './settings.ts';

export const NAMESPACE = '/service';
const UPDATE_ATTEMPTS = 10;

export const namespaceOf = ({ cluster }: Machine): string => cluster.namespace ?? NAMESPACE;
export const keysOfMachine = (machine: Machine): Keys =>
  keysOf(namespaceOf(machine), machine.scope);

export interface Snapshot {
  readonly view: ClusterView;
  readonly kvs: readonly KeyValue[];
  readonly registry: Registry;
  readonly registryRevision: number;
  /** Encrypted; see `openSecrets`. */
  readonly secrets?: KeyValue | undefined;
  /** Empty with an external etcd. */
  readonly members: readonly (EtcdMember & { readonly address: string })[];
  /** The addresses of etcd's voters. */
  readonly voters: readonly string[];
  /** Changes whenever the machines' files have to change. */
  readonly membership: string;
}

export class Cluster {
  readonly machine: Machine;
  readonly etcd: EtcdAdmin;
  readonly #keys: Keys;
  #voters: readonly string[];

  /** Reads the certificates once, so a renewal needs a new instance. */
  constructor(machine: Machine) {
    const { store } = loadClientFile(machine.layout.machine);
    this.machine = machine;
    this.etcd = new EtcdAdmin(store, clock);
    this.#keys = keysOfMachine(machine);
    this.#voters = knownVoters(machine);
    // Any machine may have become a voter while this one was down.
    if (machine.cluster.own_etcd)
      this.etcd.useUrls([...store.urls, ...this.#urlsOf([machine.address, ...machine.peers])]);
  }

  get prefix(): string {
    return this.#keys.prefix;
  }

  /** Makes the next read try etcd on these machines. */
  useAddresses(addresses: readonly string[]): void {
    this.etcd.useUrls(this.#urlsOf([...this.#voters, ...addresses]));
  }

  etcdUrl(address: string): string {
    return httpsUrl(address, this.machine.ports.etcdClient);
  }

  /** The value of `etcd3.hosts` for the machine at `own`, whose member comes first. Learners refuse requests. */
  etcdHosts({ voters }: Snapshot, own: string): string[] {
    const { cluster, etcd3, ports } = this.machine;
    if (!cluster.own_etcd) return etcd3.hosts;
    const ordered = voters.toSorted((a, b) => Number(b === own) - Number(a === own));
    return ordered.map((address) => hostPort(address, ports.etcdClient));
  }

  async read(): Promise<Snapshot> {
    const { own_etcd: own } = this.machine.cluster;
    const {
      kvs,
      revision,
      members: listed,
    } = own ? await this.#readOwnEtcd() : await this.etcd.read(this.prefix, false);
    const stored = kvs.find(({ key }) => key === this.#keys.machines);
    const registry = stored
      ? registrySchema.safeParse(parseJson(stored.value)).data
      : EMPTY_REGISTRY;
    if (registry === undefined) throw new Error(`the key ${this.#keys.machines} is invalid`);
    const members = listed.map((member) => ({
      ...member,
      address: hostOf(member.peerUrl),
    }));
    const voters = members.flatMap(({ learner, address }) => (learner ? [] : [address])).sort();
    const addresses = registry.machines.map(({ address }) => address);
    this.#voters = voters;
    if (own) this.useAddresses(addresses);
    const servers = registry.machines.map(({ slot, name, address }) => [slot, name, address]);
    return {
      view: decodeView(this.#keys, revision, kvs),
      kvs,
      registry,
      registryRevision: stored?.modRevision ?? 0,
      secrets: kvs.find(({ key }) => key === this.#keys.secrets),
      members,
      voters,
      membership: JSON.stringify([servers, voters]),
    };
  }

  /** Changes the registry in a transaction, with the keys of `also`. `change` runs again if another writer was faster. */
  async update(
    change: (snapshot: Snapshot) => Registry | Promise<Registry>,
    also?: (snapshot: Snapshot) => Record<string, string | null>,
  ): Promise<Snapshot> {
    const [machines, removed] = [this.#keys.machines, this.#keys.removed];
    for (let attempt = 0; attempt < UPDATE_ATTEMPTS; attempt++) {
      const snapshot = await this.read();
      const registry = await change(snapshot);
      const value = JSON.stringify(registry);
      if (value === JSON.stringify(snapshot.registry)) return snapshot;
      const gone = vacated(registry, 'name');
      const values: Record<string, string | null> = {
        ...also?.(snapshot),
        [machines]: value,
        [removed]: JSON.stringify(gone),
      };
      // A machine that joins under the same name must not inherit the drain.
      for (const name of gone)
        if (isDrained(snapshot.view, name)) values[drainedKey(this.#keys, name)] = null;
      if (await this.etcd.replace(machines, snapshot.registryRevision, values))
        return { ...snapshot, registry };
    }
    throw new Error(`the key ${machines} keeps changing; try again`);
  }

  /** Deletes the member key of a removed machine, unless another machine has taken its name. */
  async deleteMemberKey(name: string): Promise<void> {
    const { registry, registryRevision } = await this.read();
    if (!vacated(registry, 'name').includes(name)) return;
    const deletion = { [memberKey(this.#keys, name)]: null };
    await this.etcd.replace(this.#keys.machines, registryRevision, deletion);
  }

  /** Asks every etcd member for its state, and the machines without a member whether they could run one. */
  async observeEtcd({ members, registry, view, voters }: Snapshot): Promise<EtcdState> {
    const asked = members.map(({ address }) =>
      this.etcd.status(this.etcdUrl(address)).catch(() => null),
    );
    const machines = registry.machines.map(async ({ address, witness, etcdFailed }) => {
      const wanted =
        voters.length < 3 && !etcdFailed && !members.some((one) => one.address === address);
      const status = wanted ? await askStatus(this.machine, address) : null;
      return { address, witness, ready: status?.known === true && status.value.ready };
    });
    const [answers, hosts] = await Promise.all([Promise.all(asked), Promise.all(machines)]);
    return {
      members: members.map(({ id, address, learner }, index) => ({
        id,
        address,
        learner,
        healthy: answers[index]?.id === id && answers[index].leaderId !== null,
      })),
      leaderId: answers.find((one) => one !== null && one.id === one.leaderId)?.id ?? null,
      machines: hosts,
      removed: vacated(registry, 'address'),
      primary: registry.machines.find(({ name }) => name === view.leader?.name)?.address ?? null,
      drained: registry.machines.flatMap((one) => (isDrained(view, one.name) ? [one.address] : [])),
    };
  }

  close(): void {
    this.etcd.close();
  }

  async #readOwnEtcd(): Promise<EtcdReading> {
    try {
      return await this.etcd.read(this.prefix, true, (found) => this.#refuseSecondCluster(found));
    } catch (cause) {
      const fault = await describeFault(this.machine.layout).catch(() => null);
      if (fault === null) throw cause;
      const quorum = `no quorum of other members is reachable (${messageOf(cause)})`;
      if (fault.startsWith(ETCD_DISK)) throw new Error(`${quorum}, and ${fault}`, { cause });
      throw new Error(`${fault}, and ${quorum}. ${REBUILD_ADVICE}`, { cause });
    }
  }

  /**
   * A machine whose etcd.yml has not been migrated founds etcd again when it loses its data. No machine may leave a cluster of several
   * voters for that one. It is recognized by its member's id, which etcd derives from that file's fixed token.
   */
  #refuseSecondCluster({ kvs, members }: EtcdReading): void {
    const { scope, address } = this.machine;
    const [only, another] = members.filter(({ learner }) => !learner);
    if (only === undefined || another !== undefined || this.#voters.length < 2) return;
    const id = createHash('sha1')
      .update(`${only.peerUrl}tenure-${scope}`)
      .digest()
      .readBigUInt64BE();
    const stored = kvs.find(({ key }) => key === this.#keys.machines)?.value ?? '';
    const { machines, removed } =
      registrySchema.safeParse(parseJson(stored)).data ?? EMPTY_REGISTRY;
    if (String(id) === only.id && ![...machines, ...removed].some((one) => one.address === address))
      throw new Error(`${hostOf(only.peerUrl)} has founded a second etcd cluster`);
  }

  #urlsOf(addresses: readonly string[]): string[] {
    return addresses.map((address) => this.etcdUrl(address));
  }
}

/** Runs `work` on a new connection, because tenure-machine may renew the certificate or learn of other machines. */
export async function withCluster<T>(
  layout: Layout,
  work: (cluster: Cluster) => Promise<T>,
): Promise<T> {
  const cluster = new Cluster(await readMachine(layout));
  try {
    return await work(cluster);
  } finally {
    cluster.close();
  }
}
