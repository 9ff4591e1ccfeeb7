/**
 * The tutorial's cluster with each machine in a network namespace, so that its links, its disk and its processor time can
 * fail. The clients are outside the machines. The process must run under scripts/chaos/enter.sh.
 */
import { type Lab, processesIn, waitFor } from '../support/lab/index.ts';
import { type EndLimit, limitCpu, slowDisks } from '../support/lab/limits.ts';
import { Network } from '../support/lab/network.ts';
import { mountDisk } from '../support/lab/own-disk.ts';
import { etcdctl } from './etcd/etcdctl.ts';
import { found, TestMachine } from './site.ts';

const START_MS = 180_000;
const DISK = 'var/lib';

interface SiteOptions {
  /** Each machine's /var/lib, with the data of PostgreSQL and etcd, is a disk of own-disk.ts. That needs root. */
  readonly ownDisks?: boolean;
  /** The environment of the services. */
  readonly env?: Readonly<Record<string, string>>;
}

type Three = readonly [TestMachine, TestMachine, TestMachine];

export class NetworkedSite {
  readonly lab: Lab;
  /** Its members are db1, db2 and db3. */
  readonly network: Network;
  readonly machines: Three;

  private constructor(lab: Lab, network: Network, machines: Three) {
    this.lab = lab;
    this.network = network;
    this.machines = machines;
  }

  /** Creates three machines on which nothing runs yet. */
  static async create(lab: Lab, { ownDisks, env = {} }: SiteOptions = {}): Promise<NetworkedSite> {
    const names = ['db1', 'db2', 'db3'];
    const network = await Network.create(names);
    lab.onClose(() => network.close());
    for (const name of ownDisks ? names : []) await mountDisk(lab, name, true, DISK);
    const machine = (name: string): TestMachine => {
      const { address, enter } = network.place(name);
      return new TestMachine(lab, name, address, env, [...enter]);
    };
    return new NetworkedSite(lab, network, [machine('db1'), machine('db2'), machine('db3')]);
  }

  /**
   * Runs `init` on db1, with PgBouncer and backups, and `join` on the others. Waits until etcd has three voters and /sync
   * names both standbys.
   * @param options further options of `init`
   */
  async found(...options: readonly string[]): Promise<void> {
    const repository = this.lab.path('backups');
    await found(this.machines, '--pgbouncer', '--backup-repository', repository, ...options);
    const [db1] = this.machines;
    const isComplete = async (seen: (found: string) => void): Promise<boolean> => {
      const members = await etcdctl(db1, 'member', 'list');
      const sync = await etcdctl(db1, 'get', '/service/shop/sync', '--print-value-only');
      seen(`${members}\n${sync}`);
      const isNamed = ({ name }: TestMachine): boolean => sync.includes(name);
      return members.match(/, false$/gm)?.length === 3 && this.machines.every(isNamed);
    };
    await waitFor('three etcd voters and two standbys in /sync', START_MS, isComplete, 500);
  }

  /** Limits the disk of each of these machines. The site needs `ownDisks`. */
  slowDisks(writesPerSecond: number, ...machines: readonly TestMachine[]): Promise<EndLimit> {
    const folders = machines.map(({ name }) => this.lab.path(name, DISK));
    return slowDisks(this.lab, folders, writesPerSecond);
  }

  /** All running services of this machine share so many cores. */
  starve(cores: number, { layout }: TestMachine): Promise<EndLimit> {
    return limitCpu(this.lab, processesIn(layout.root), cores);
  }
}
