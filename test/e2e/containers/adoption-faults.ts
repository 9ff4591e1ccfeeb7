/**
 * Kills an adoption at every step, and then continues it or goes back. Also cuts the primary's power in the switch.
 * test/machines/adoption/next-step.test.ts has the choice of the next step in every phase.
 */
import { expect, it } from 'vitest';
import type { Action } from '../../../src/ctl/machines/adopt/next-step.ts';
import { guarantee } from '../../support/lab/index.ts';
import { type AdoptionScene, PATIENTLY } from './adoption-checks.ts';
import { asRoot, eventually, killAtEachStep, psql } from './cluster-checks.ts';
import type { Machine } from './machines.ts';

const ROLLBACK = 'adopt --rollback --force';

/** What the last join prints for each action. A new action is a type error until it is listed. */
const SWITCH_STEPS: Record<Action['do'], string | null> = {
  pauseFormer: 'Pausing',
  switch: 'Replacing',
  resumeNew: 'Turning automatic failover on',
  // Only a failed adoption or a rollback takes the others.
  abort: null,
  cancel: null,
  switchover: null,
  pauseNew: null,
  return: null,
  startPrimary: null,
  resumeFormer: null,
};

/** Kills the command when it prints a line that contains `step`. @returns its output */
async function killAt(machine: Machine, args: string, step: string): Promise<string> {
  const output = await machine.run(
    asRoot(`exec 3< <(exec tenurectl ${args} 2>&1); pid=$!
      while read -r line <&3; do echo "$line"; [[ $line != *"${step}"* ]] || { kill -9 $pid; exit; }; done; exit 1`),
  );
  await eventually(machine, 'pgrep -cf "_[_]root-worker" || true', /^0$/);
  return output;
}

/** @returns the arguments of the `join` that the command prints */
async function joinFrom(machine: Machine, args: string): Promise<string> {
  const printed = await machine.run(`sudo tenurectl ${args}`);
  const [, token, join = ''] = /echo (\S+) .*(join \d.*)/.exec(printed) ?? [];
  return join.replace('--token-file -', `--token ${token}`);
}

async function goBack(scene: AdoptionScene, machines = scene.members): Promise<void> {
  for (const one of machines) await one.run(`sudo tenurectl ${ROLLBACK}`);
  await scene.expectFormerInCharge();
}

/** Patroni reports its members' states with a delay. */
function awaitNoObstacle(scene: AdoptionScene): Promise<void> {
  return eventually(scene.db(1), 'sudo tenurectl init --adopt --dry-run', /Obstacles: none/);
}

/** @returns the arguments with which db3 joins as the last member */
async function joinFirstTwo(scene: AdoptionScene): Promise<string> {
  await awaitNoObstacle(scene);
  const join = await joinFrom(scene.db(1), 'init --adopt');
  await scene.db(2).run(`sudo tenurectl ${join}`);
  return join;
}

/**
 * Kills a command at each of its numbered steps, and goes back each time. The command says how many steps it has.
 * @param begin sets up the machines in `joined`, and returns the command's arguments
 */
async function goBackFromEachStep(
  scene: AdoptionScene,
  machine: Machine,
  joined: Machine[],
  begin: () => Promise<string>,
): Promise<void> {
  const before = await scene.servers();
  let steps = 1;
  for (let step = 1; step <= steps; step++) {
    const printed = await killAt(machine, await begin(), `[${step}/`);
    steps = Number(/^\[1\/(\d+)\]/m.exec(printed)?.[1]);
    for (const one of joined) await one.run(`sudo tenurectl ${ROLLBACK}`);
    const { code, output } = await machine.type(`sudo tenurectl ${ROLLBACK}`);
    // The first step records the adoption, so there may be nothing to roll back.
    if (step > 1 || !output.includes('no adoption is open'))
      expect(code, `${printed}\n${output}`).toBe(0);
    await scene.expectFormerInCharge();
    expect(await scene.servers(), printed).toEqual(before);
  }
  expect(steps).toBeGreaterThanOrEqual(5);
}

export function testKilledInit(scene: AdoptionScene): void {
  it('goes back from an init that was killed at each step', () =>
    goBackFromEachStep(scene, scene.db(2), [], async () => {
      await awaitNoObstacle(scene);
      return 'init --adopt';
    }));
}

export function testKilledJoin(scene: AdoptionScene): void {
  it('goes back from a last join that was killed at each step', { timeout: 900_000 }, () =>
    goBackFromEachStep(scene, scene.db(3), [scene.db(1), scene.db(2)], () => joinFirstTwo(scene)),
  );
}

export function testKilledSwitch(scene: AdoptionScene): void {
  const actions = Object.values(SWITCH_STEPS).filter((line) => line !== null);

  // During that wait, the machines change their daemons without the command.
  it.each([...actions, 'Waiting for the daemon'])(
    'goes back from a switch that was killed at "%s"',
    async (step) => {
      const before = await scene.servers();
      await killAt(scene.db(3), await joinFirstTwo(scene), step);
      await goBack(scene);
      expect(await scene.servers()).toEqual(before);
    },
  );
}

async function expectUnchanged(machine: Machine, args: string): Promise<void> {
  expect(await machine.run(`sudo tenurectl ${args}`)).toMatch(/^\w+ \S+ is already set up/);
}

export function testContinuedCommands(scene: AdoptionScene): void {
  const db = (number: number): Machine => scene.db(number);

  it('continues init, join and the rollback after a kill at each step', async () => {
    await awaitNoObstacle(scene);
    const before = await scene.servers();
    expect(await killAtEachStep(db(1), 'init --adopt')).toBeGreaterThanOrEqual(5);
    await expectUnchanged(db(1), 'init --adopt');
    // The switch needs the waiting daemon, so a repeated init starts it again, but creates no new token.
    await db(1).run('sudo systemctl stop tenure@main');
    const prepared = await db(1).run('sudo tenurectl init --adopt');
    expect(prepared).toContain('Yet to join');
    expect(prepared).not.toContain('tenure1.');
    const join = await joinFrom(db(1), 'join-token create --uses 2');
    await db(2).run(`sudo tenurectl ${join}`);
    await expectUnchanged(db(2), join);
    expect((await db(2).type('sudo tenurectl doctor')).output).toContain(
      'the former daemon manages',
    );
    expect(await killAtEachStep(db(3), join)).toBeGreaterThanOrEqual(8);
    for (const one of scene.members)
      await expect.poll(() => scene.status(one), PATIENTLY).toHaveProperty('tenure');
    await scene.expectAllRows();
    await expectUnchanged(db(1), 'init --adopt');
    await expectUnchanged(db(3), join);
    expect(await killAtEachStep(db(1), ROLLBACK)).toBeGreaterThanOrEqual(6);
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
