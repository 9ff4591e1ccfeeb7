/** One of two clusters that share time and network, each with its own etcd. */
import { ViewCache } from '../../../src/store/codec/view.ts';
import { MemoryStore } from '../../store/memory.ts';
import { configOf } from '../config.ts';
import { Hangs } from '../faults/hangs.ts';
import { Backups } from '../faults/restores.ts';
import type { FaultTarget } from '../faults/target.ts';
import { type EmptyWorld, storeClock } from '../making.ts';
import { SimNode } from '../node.ts';
import type { Schedule } from '../schedule.ts';
import { StoreWeather } from '../store-client.ts';
import { StoreTruth } from '../store-truth.ts';
import type { World } from '../world.ts';

type Config = Readonly<Record<string, unknown>>;

export class Site implements FaultTarget {
  readonly world: World;
  readonly nodes: readonly SimNode[];
  readonly truth: StoreTruth;
  readonly synchronous = true;
  readonly backups = new Backups();
  readonly hangs: Hangs;

  constructor(shared: EmptyWorld, names: readonly string[], schedule: Schedule, dcs: Config) {
    const { scheduler, network, witness, random, machine, machines } = shared;
    const world: World = {
      ...{ scheduler, network, witness, random, machine, machines },
      store: new MemoryStore(storeClock(scheduler)),
      known: new ViewCache(),
      weather: new StoreWeather(),
      trap: () => undefined,
      isRemote: ({ name }) => !names.includes(name),
    };
    this.world = world;
    this.truth = new StoreTruth(world);
    this.nodes = names.map((name) => {
      const base = configOf(name, {
        ...schedule,
        tags: {},
        modes: { ...schedule.modes, keepsData: false },
      });
      // The slot keeps the WAL for the other site.
      const bootstrapDynamic = {
        ...base.bootstrapDynamic,
        slots: { other_site: { type: 'physical' } },
        ...dcs,
      };
      return new SimNode(world, name, {
        config: { ...base, bootstrapDynamic },
        clockRate: 1,
        narrow: schedule.narrow.includes(name),
      });
    });
    // Never calm: the deadlines for replacing a hung primary are checked where there is one cluster.
    this.hangs = new Hangs({
      world,
      nodes: this.nodes,
      truth: this.truth,
      timing: schedule.timing,
      synchronous: false,
      calm: () => false,
      disturbed: () => undefined,
      violate: () => undefined,
    });
  }

  readonly leader = (): SimNode | null =>
    this.nodes.find(({ name }) => name === this.truth.leader) ?? null;

  /** What members go by, also while `/config` is missing. */
  config(): Config {
    const last = this.nodes.find(({ disk }) => disk.config !== null)?.disk.config;
    return this.world.store.peek(this.truth.keys.config) ? this.truth.config : (last ?? {});
  }

  patch(change: Config): void {
    this.put('config', JSON.stringify({ ...this.config(), ...change }));
  }

  put(key: 'failover' | 'config', value: string): void {
    if (this.world.store.full || this.config().ttl === undefined) return;
    this.world.store.transact([], [{ put: this.truth.keys[key], value }], []);
  }

  deleteLeaderKey(): void {
    this.deleteKeys((key) => key === 'leader');
  }

  deleteKeys(wanted: (key: string) => boolean): void {
    const { store } = this.world;
    const found = store
      .now()
      .kvs.filter(({ key }) => wanted(key.slice(this.truth.keys.prefix.length)));
    store.transact(
      [],
      found.map(({ key }) => ({ delete: key })),
      [],
    );
  }

  replaceStore(change: () => void): void {
    this.truth.replacing(change);
  }

  revoke(leaseId: string): void {
    this.truth.revoking(leaseId);
  }

  /** Most traps wait for a promotion, so faults that need one do not strike here. */
  trap(): () => void {
    return () => undefined;
  }

  diskLost({ name }: SimNode): void {
    this.world.witness.note(name, 'its data directory is lost');
  }
}
