/** The tutorial's cluster with a webhook and an application that writes, on which the incidents are planted. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type pg from 'pg';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';
import { ask } from '../../test/health/machine-api.ts';
import { NetworkedSite } from '../../test/machines/networked-site.ts';
import { found, PORTS, succeeded, type TestMachine } from '../../test/machines/site.ts';
import { connect, type Lab, Writer, waitFor, within } from '../../test/support/lab/index.ts';
import { mountDisk } from '../../test/support/lab/own-disk.ts';
import { disconnect } from '../../test/support/lab/postgres.ts';
import { type Receiver, startReceiver } from '../../test/support/lab/receiver.ts';

/** The application inserts into the first table. Nothing reads the second, so that its pages can leave the buffers. */
export const TABLES = { written: 'orders', idle: 'invoices' } as const;

const STATUS_MS = 5000;
const QUIET_MS = 180_000;
/** These come from the versions that are installed. */
const OF_VERSIONS = ['etcd.version', 'poolers.prepared-statements', 'poolers.startup-hang'];

async function silence(machine: TestMachine, ...which: readonly string[]): Promise<void> {
  succeeded(await machine.ctl('silence', 'add', ...which, '--for', '1d', '--reason', 'expected'));
}

/** The machines by their part in one incident. */
export interface Roles {
  readonly primary: TestMachine;
  /** The standby that has had fewer incidents, because the all-clear of a fault that keeps returning is held back. */
  readonly standby: TestMachine;
  readonly other: TestMachine;
}

export class Scene {
  readonly site: NetworkedSite;
  readonly receiver: Receiver;
  readonly writer: Writer<pg.Client, object>;
  /** The machines without power. */
  readonly off = new Set<TestMachine>();
  readonly #turns = new Map<TestMachine, number>();

  private constructor(site: NetworkedSite, receiver: Receiver) {
    this.site = site;
    this.receiver = receiver;
    let attempts = 0;
    this.writer = new Writer({
      everyMs: 250,
      retryMs: 100,
      // As a driver does that has the addresses of all machines.
      open: () => {
        const machine = site.machines[attempts++ % site.machines.length] as TestMachine;
        const limits = { connectMs: 2000, statementMs: 3000 };
        return connect({ ...machine.login(PORTS.primary), ...limits, applicationName: 'shop' });
      },
      close: disconnect,
      insert: (client, id) =>
        client.query(`INSERT INTO ${TABLES.written} VALUES ($1)`, [id]).then(() => ({})),
    });
  }

  /** @param ownDisks disks that can be slowed, which need root. Others are in memory, and can only fill up. */
  static async create(lab: Lab, ownDisks: boolean): Promise<Scene> {
    const site = await NetworkedSite.create(lab, { ownDisks });
    for (const { name } of ownDisks ? [] : site.machines)
      await mountDisk(lab, name, false, 'var/lib');
    const receiver = await startReceiver(undefined, site.network.clientsAddress);
    lab.onClose(async () => receiver.close());
    const [db1, db2, db3] = site.machines;
    // As in the tutorial, one machine joins after the other.
    const token = await found(
      [db1, db2],
      '--pgbouncer',
      '--backup-repository',
      lab.path('backups'),
    );
    await db1.admit(token, db3);
    await db1.values(`CREATE TABLE ${TABLES.written} (id bigint PRIMARY KEY)`);
    await db1.values(`CREATE TABLE ${TABLES.idle} AS SELECT generate_series(1, 5000) AS id`);
    for (const id of OF_VERSIONS) await silence(db1, id);
    const url = join(lab.folder, 'webhook');
    writeFileSync(url, receiver.url);
    succeeded(await db1.run('secret', 'set', 'notify-webhook', '--file', url));
    return new Scene(site, receiver);
  }

  /** The view of the primary, or of any member if none answers as the primary. */
  async status(): Promise<ClusterStatus> {
    const views: ClusterStatus[] = [];
    for (const machine of this.site.machines.filter((one) => !this.off.has(one))) {
      const text = await within(
        STATUS_MS,
        ask(machine, '/api/db/status').catch(() => undefined),
      );
      if (text === undefined) continue;
      const view: ClusterStatus = JSON.parse(text);
      if (view.etcd.reachable && view.leader?.name === view.source) return view;
      views.push(view);
    }
    if (views[0] === undefined) throw new Error('no daemon answers');
    return views[0];
  }

  machine(name: string | undefined): TestMachine | undefined {
    return this.site.machines.find((one) => one.name === name);
  }

  async roles(): Promise<Roles> {
    const primary = this.machine((await this.status()).leader?.name);
    const turns = (one: TestMachine): number => this.#turns.get(one) ?? 0;
    const [standby, other] = this.site.machines
      .filter((one) => one !== primary)
      .sort((a, b) => turns(a) - turns(b));
    if (!primary || !standby || !other) throw new Error('the cluster has no leader');
    this.#turns.set(standby, turns(standby) + 1);
    return { primary, standby, other };
  }

  /** For a warning that stays for a day by design. It is silenced only on its member, because a later incident may cause it on another. */
  async silenceOnceFound(id: string): Promise<void> {
    const all = async () =>
      ((await this.status()).health?.findings ?? []).filter((one) => one.id === id);
    await waitFor(id, QUIET_MS, async () => (await all()).length > 0, 2000);
    for (const { member, silenced } of await all())
      if (!silenced) await silence(this.site.machines[0], id, '--member', member ?? '');
  }

  /** Waits until all checks have run and found nothing, and the application writes. */
  async quiet(): Promise<void> {
    const isQuiet = async (seen: (text: string) => void): Promise<boolean> => {
      const { health, problems } = await this.status();
      seen(JSON.stringify({ problems, ...health, summary: undefined }));
      return health?.level === 'ok';
    };
    await waitFor('a cluster without findings', QUIET_MS, isQuiet, 2000);
    await this.writer.acknowledges();
  }
}
