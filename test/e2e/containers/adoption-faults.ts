/**
 * Interrupts an adoption where the recovery depends on the state of systemd, etcd, Patroni or PostgreSQL.
 * test/machines/adoption/next-step.test.ts has the choice of the next step in every phase.
 */
import { expect, it } from 'vitest';
import { guarantee } from '../../support/lab/index.ts';
import { type AdoptionScene, PATIENTLY } from './adoption-checks.ts';
import { asRoot, eventually, killAtEachStep, psql } from './cluster-checks.ts';
import type { Machine } from './machines.ts';

const ROLLBACK = 'adopt --rollback --force';

/** Kills the command when it prints a line that contains `step`. */
async function killAt(machine: Machine, args: string, step: string): Promise<void> {
  await machine.run(
    asRoot(`exec 3< <(exec tenurectl ${args} 2>&1); pid=$!
      while read -r line <&3; do echo "$line"; [[ $line != *"${step}"* ]] || { kill -9 $pid; exit; }; done; exit 1`),
  );
  await eventually(machine, 'pgrep -cf "_[_]root-worker" || true', /^0$/);
}

/** @returns the arguments of the `join` that the command prints */
async function joinFrom(machine: Machine, args: string): Promise<string> {
  return /join \d.*/.exec(await machine.run(`sudo tenurectl ${args}`))?.[0] ?? '';
}

async function goBack(scene: AdoptionScene, machines = scene.members): Promise<void> {
  for (const one of machines) await one.run(`sudo tenurectl ${ROLLBACK}`);
  await scene.expectFormerInCharge();
}

export function testInterruptions(scene: AdoptionScene): void {
  const db = (number: number): Machine => scene.db(number);

  // init and join have the same five steps, so each step is interrupted in one of them.
  it('goes back from an init or join that was killed at each step', async () => {
    const before = await scene.servers();
    for (const step of ['[2/5]', '[4/5]']) {
      await killAt(db(2), 'init --adopt', step);
      await goBack(scene, [db(2)]);
    }
    const join = await joinFrom(db(1), 'init --adopt');
    await killAt(db(2), join, '[3/5]');
    await killAt(db(3), join, '[5/5]');
    await goBack(scene);
    expect(await scene.servers()).toEqual(before);
  });

  it('continues each command after a kill at each step, and goes back from the switch', async () => {
    const before = await scene.servers();
    expect(await killAtEachStep(db(1), 'init --adopt')).toBeGreaterThanOrEqual(5);
    const join = await joinFrom(db(1), 'join-token create --uses 2');
    await db(2).run(`sudo tenurectl ${join}`);
    expect((await db(2).type('sudo tenurectl doctor')).output).toContain(
      'the former daemon manages',
    );
    for (const step of ['Prepare', 'Join cluster', 'Write the', 'Start', 'Wait for etcd'])
      await killAt(db(3), join, `] ${step}`);
    for (const step of ['Pausing', 'Replacing', 'Waiting for the daemon'])
      await killAt(db(3), join, step);
    expect(await killAtEachStep(db(1), ROLLBACK)).toBeGreaterThanOrEqual(5);
    await goBack(scene, [db(2), db(3)]);
    expect(await scene.servers()).toEqual(before);
  });
}

/** Kills the command when the standbys have changed their daemons, and the primary has not. Then cuts its power. */
async function losePrimary(
  primary: Machine,
  other: Machine,
  args: string,
  daemon: 'former' | 'new',
): Promise<void> {
  // A broken link in the place of this file fails the primary's change of daemon before it begins.
  const off = `/etc/tenure/adoption/${daemon}.off`;
  await primary.run(`sudo ln -s /missing/file ${off}`);
  await killAt(other, args, `Waiting for the daemon of ${primary.name}`);
  await primary.run(`sudo systemctl kill -s STOP tenure-machine && sudo rm ${off}`);
  await primary.cutPower();
}

/** Ends with an adopted cluster, whose primary is not Patroni's last leader. */
export function testLostPrimaries(scene: AdoptionScene): void {
  /** The arguments with which the last member joins. */
  let join = '';
  let last: Machine;

  /** @returns the primary and its synchronous standby, under the former daemons */
  async function roles(): Promise<[primary: Machine, synchronous: Machine]> {
    const primary = await scene.primary();
    await eventually(primary, `${scene.ctl} list`, /Sync Standby/);
    const name = /(db\d) .*Sync Standby/.exec(await primary.run(`${scene.ctl} list`))?.[1];
    return [primary, scene.machines.get(name ?? '')];
  }

  /** The last member is no candidate, so that it survives each loss of a primary. */
  async function joinAllButLast(): Promise<[primary: Machine, synchronous: Machine]> {
    const [primary, synchronous] = await roles();
    last = scene.members.find((one) => one !== primary && one !== synchronous) as Machine;
    join = await joinFrom(primary, 'init --adopt');
    await synchronous.run(`sudo tenurectl ${join}`);
    return [primary, synchronous];
  }

  it('lets Patroni fail over if the primary is lost in the pause before the switch', async () => {
    const [primary, synchronous] = await joinAllButLast();
    await killAt(last, join, 'Replacing');
    await primary.cutPower();
    expect((await synchronous.type('sudo tenurectl adopt')).output).toContain(
      'No daemon was replaced, and automatic failover is on',
    );
    await scene.expectAllRows();
    await primary.powerOn();
    expect(await scene.settle()).toBe(synchronous.name);
  });

  it('promotes nothing while the primary is lost in the switch, and goes on when it returns', async () => {
    const [primary] = await roles();
    await losePrimary(primary, last, 'adopt', 'former');
    expect((await last.type('sudo tenurectl adopt --timeout 5')).output).toContain(
      `${primary.name}, which does not answer`,
    );
    for (const standby of scene.members.filter((one) => one !== primary)) {
      const inRecovery = await psql(standby, 'SELECT pg_is_in_recovery()');
      await guarantee('two writers', () => expect(inRecovery).toBe('t'));
    }
    await primary.powerOn();
    await last.run(`sudo tenurectl ${join}`);
    await scene.expectAllRows();
    // Otherwise the next test's rollback would begin with this switchover.
    if ((await scene.settle()) !== primary.name)
      await eventually(
        last,
        `sudo tenurectl failover --force --candidate ${primary.name}`,
        /Successfully/,
      );
    await expect.poll(() => scene.settle(), PATIENTLY).toBe(primary.name);
  });

  it('goes back although the primary is lost in the middle of that', async () => {
    const primary = await scene.primary();
    await losePrimary(primary, last, ROLLBACK, 'new');
    await primary.powerOn();
    await goBack(scene);
    expect(await scene.settle()).toBe(primary.name);
  });

  it("follows the operator's failover in the switch", async () => {
    const [primary, synchronous] = await joinAllButLast();
    await losePrimary(primary, last, join, 'former');
    await eventually(
      last,
      `sudo tenurectl failover --force --candidate ${synchronous.name}`,
      /Successfully/,
    );
    await last.run('sudo tenurectl adopt');
    await scene.expectAllRows();
    await primary.powerOn();
    await expect
      .poll(() => scene.status(primary), PATIENTLY)
      .toMatchObject({ role: 'replica', tenure: {} });
    expect(await scene.settle()).toBe(synchronous.name);
  });
}
