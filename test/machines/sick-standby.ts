/**
 * Run by sick-standby.real.test.ts inside namespaces: makes a standby of the tutorial's cluster sick in several ways, under a
 * writer. It prints an outcome for each fault, and goes on after a bad one. Arguments select faults by name.
 */
import { SteadyWriter, waitFor } from '../support/lab/index.ts';
import { run } from '../support/lab/run.ts';
import { runScript } from '../support/lab/script.ts';
import { etcdctl } from './etcd/etcdctl.ts';
import { NetworkedSite } from './networked-site.ts';
import { PORTS, type TestMachine } from './site.ts';

const REACTION_MS = 30_000;
const RECOVERY_MS = 90_000;
const STARVED_MS = 30_000;
/** Longer than the lease. */
const BOTH_DISKS_MS = 45_000;
/** Four connections a second, if the daemon accepts none. Checks and probes that are not thinned out open twice as many. */
const LONGEST_QUEUE = 120;

const happens = (what: string, ms: number, condition: () => Promise<boolean>): Promise<boolean> =>
  waitFor(what, ms, condition, 250).then(
    () => true,
    () => false,
  );

const note = (text: string): void => void process.stderr.write(`${text}\n`);

await runScript(async (lab) => {
  const site = await NetworkedSite.create(lab, { ownDisks: true });
  await site.found();
  const { network, machines } = site;
  const [db1, db2, db3] = machines;
  const writer = await SteadyWriter.start(db1.login(PORTS.primary));

  /** Asks the primary, because etcd may be the victim. */
  async function synchronous(): Promise<TestMachine[]> {
    const [names] = await db1.values('SHOW synchronous_standby_names');
    return [db2, db3].filter(({ name }) => String(names).includes(name));
  }

  async function etcdStatus(machine: TestMachine): Promise<{ id: string; leads: boolean }> {
    const [, id = '', , , leads] = (await etcdctl(machine, 'endpoint', 'status')).split(', ');
    return { id, leads: leads === 'true' };
  }

  async function moveEtcdLeader(to: TestMachine): Promise<void> {
    await waitFor(`etcd's leader on ${to.name}`, RECOVERY_MS, async () => {
      const { id, leads } = await etcdStatus(to);
      for (const one of leads ? [] : machines)
        if ((await etcdStatus(one)).leads) await etcdctl(one, 'move-leader', id);
      return leads;
    });
  }

  async function settled(synchronousCount: number): Promise<void> {
    const caughtUp = `SELECT count(*)::int FROM pg_stat_replication
      WHERE state = 'streaming' AND coalesce(flush_lag, '0') < '20 ms'`;
    await waitFor('two standbys that keep up', RECOVERY_MS, async () => {
      const [count] = await db1.values(caughtUp);
      return count === 2 && (await synchronous()).length === synchronousCount;
    });
    await writer.acknowledges(100);
  }

  /** The fault hits the only synchronous standby, whose machine also has etcd's leader. */
  async function isReplaced(
    fault: (sick: TestMachine) => Promise<() => Promise<void>>,
  ): Promise<boolean> {
    if ((await synchronous()).length === 2) await db1.edit('-s', 'synchronous_mode=on');
    await settled(1);
    const [sick = db2] = await synchronous();
    await moveEtcdLeader(sick);
    const end = await fault(sick);
    const began = performance.now();
    const replaced = await happens('the replacement', REACTION_MS, async () => {
      return !(await synchronous()).includes(sick);
    });
    note(`  replaced: ${replaced}, after ${seconds(performance.now() - began)}`);
    await end();
    return replaced;
  }

  const dropping = (packets: Parameters<typeof network.drop>[1]) => async (sick: TestMachine) => {
    await network.drop(sick.name, packets);
    return () => network.mend();
  };

  async function listenQueue({ enter }: TestMachine): Promise<number> {
    const listening = await run([...enter, 'ss', '-Hltn', `sport = :${PORTS.rest}`]);
    return Number(listening.trim().split(/\s+/)[1]);
  }

  const faults: Record<string, () => Promise<boolean>> = {
    async slowEtcdDisk() {
      // A mean since etcd's start would hide the slow disk behind these.
      for (let count = 0; count < 50; count++) await etcdctl(db2, 'put', '/fast', 'x');
      const end = await site.slowDisks(5, db2);
      const { findings } = await db1.doctor();
      await end();
      const slow = findings.filter(({ id }) => id === 'etcd.slow-disk');
      for (const { problem } of slow) note(`  ${problem}`);
      // On a busy host, the other members' disks can be slow too.
      return slow.some(({ problem }) => problem.includes(db2.address));
    },
    async starvedDaemon() {
      await settled(2);
      const end = await site.starve(0.05, db3);
      let longest = 0;
      await happens('a long queue', STARVED_MS, async () => {
        longest = Math.max(longest, await listenQueue(db3));
        return false;
      });
      note(`  longest listen queue: ${longest}`);
      await end();
      return longest <= LONGEST_QUEUE;
    },
    async bothDisks() {
      await settled(2);
      const started = (): Promise<unknown[]> =>
        db1.values('SELECT pg_postmaster_start_time()::text, pg_is_in_recovery()').catch(() => []);
      const before = (await started()).join();
      const end = await site.slowDisks(3, db2, db3);
      const stops = await happens('a stop of the primary', BOTH_DISKS_MS, async () => {
        return (await started()).join() !== before;
      });
      await end();
      return !stops;
    },
    slowDisk: () => isReplaced((sick) => site.slowDisks(10, sick)),
    lossyLink: () => isReplaced(dropping({ share: 0.1 })),
    largePackets: () =>
      isReplaced(async (sick) => {
        const mend = await dropping({ largerThan: 1300 })(sick);
        // A large entry in etcd's log and a large commit, as they occur sooner or later.
        void etcdctl(sick, 'put', '/large', 'x'.repeat(3000)).catch(() => undefined);
        void db1
          .values(`SELECT pg_logical_emit_message(true, 'large', repeat('x', 3000))`)
          .catch(() => undefined);
        return mend;
      }),
  };

  const chosen = process.argv.slice(2);
  const outcomes: Record<string, boolean | string> = {};
  for (const [name, play] of Object.entries(faults)) {
    if (chosen.length > 0 && !chosen.includes(name)) continue;
    note(`${name}:`);
    const began = performance.now();
    outcomes[name] = await play().catch(String);
    await writer.acknowledges();
    note(`  ${outcomes[name]}; longest wait for a commit: ${seconds(writer.longestGap(began).ms)}`);
  }
  await writer.stop();
  const client = await db1.connect(PORTS.primary);
  const lost = await writer.missing(client).finally(() => client.end());
  process.stdout.write(JSON.stringify({ ...outcomes, lost }));
  return 0;
});

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}
