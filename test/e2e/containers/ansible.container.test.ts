/** Runs the playbook of docs/guide/automation.md from db4, on db1 to db3. Each test builds on the previous one. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  expectNoLostRow,
  printStepTimes,
  psql,
  standbys,
  stopAtFirstFailure,
} from './cluster-checks.ts';
import {
  ctl,
  db,
  machines,
  PATIENTLY,
  removeMachines,
  stopWriter,
  tutorial,
  writeThrough,
} from './journey/cluster.ts';
import type { Outcome } from './machines.ts';
import { etcdVoters } from './tutorial.ts';

const PLAYBOOK = 'ansible-playbook -i inventory.yml cluster.yml';
const SYSTEM = 'SELECT system_identifier FROM pg_control_system()';
const SECRETS = `sudo awk '/^[a-z]+: / { gsub(/"/, ""); print $2 }' /etc/tenure/passwords.yml
  sudo awk 'FNR == 3' /etc/tenure/tls/ca.key /etc/tenure/tls/machine.key`;
const TOKEN = /tenure1\.[\da-f]{64}/;

const members = () => [db(1), db(2), db(3)];
/** The output of every run, each with -vvv. */
const logs: string[] = [];
const secrets = new Set<string>();
let system: string;

/** Pipelining halves the time of a run. The first run goes without it, as Ansible does by default. */
async function play(command = PLAYBOOK): Promise<Outcome> {
  const pipelining = logs.length > 0;
  const outcome = await db(4).type(
    `ANSIBLE_VERBOSITY=3 ANSIBLE_PIPELINING=${pipelining} ${command}`,
  );
  logs.push(outcome.output);
  return outcome;
}

/** Without the lines about ssh, which would bury the cause of a failure. */
const briefly = (output: string): string => output.replace(/^<.*\n/gm, '').slice(-8000);

/** @returns the tasks that have changed something */
async function succeed(): Promise<string[]> {
  const { code, output } = await play();
  expect(code, briefly(output)).toBe(0);
  const tasks = output.split(/^TASK \[/m).filter((task) => /^changed: /m.test(task));
  return [...new Set(tasks.map((task) => task.slice(0, task.indexOf(']'))))];
}

/** Types the commands under a heading of the page. */
async function follow(heading: string): Promise<void> {
  for (const step of tutorial.steps(heading, 'automation')) {
    const isPlaybook = step.command.startsWith('ansible-playbook');
    const machine = step.machine === 'control' ? db(4) : machines.get(step.machine);
    const { code, output } = await (isPlaybook ? play(step.command) : machine.type(step.command));
    expect(code, briefly(output)).toBe(0);
    tutorial.check(step, isPlaybook ? briefly(output) : output);
  }
}

async function expectRefusal(command: string, remedy: RegExp): Promise<void> {
  const { code, output } = await play(command);
  expect(briefly(output)).toMatch(remedy);
  expect(code).not.toBe(0);
  await db(1).run('sudo test ! -e /etc/tenure/machine.yml');
}

async function expectNoSecretInLogs(): Promise<void> {
  for (const one of members())
    for (const line of (await one.run(SECRETS)).split('\n')) secrets.add(line);
  const journals = await Promise.all(members().map((one) => one.run('sudo journalctl -o cat')));
  expect(journals[1]).toContain('tenurectl join');
  for (const text of [...logs, ...journals]) {
    expect(TOKEN.exec(text)?.[0]).toBeUndefined();
    expect([...secrets].filter((secret) => text.includes(secret))).toEqual([]);
  }
  for (const one of members()) await one.run('test ! -e /run/tenure-token');
}

beforeAll(() => machines.boot(4));
afterAll(async () => {
  await stopWriter();
  await removeMachines();
});

describe('the example playbook', { timeout: 600_000 }, () => {
  printStepTimes();
  stopAtFirstFailure(machines, tutorial);

  it('installs the package, forms the cluster and applies the settings', async () => {
    await follow('Prepare the files');
    await db(4).run(`sed -i 's/10.0.0./${machines.subnet}/' inventory.yml`);
    await follow('Create the cluster');
    expect(await etcdVoters(db(1))).toEqual(['db1', 'db2', 'db3']);
    expect(await standbys(db(1))).toEqual(['db2', 'db3']);
    expect(await psql(db(3), 'SHOW work_mem')).toBe('16MB');
    system = await psql(db(1), SYSTEM);
    await expectNoSecretInLogs();
  });

  it('reports no change in its second run', async () => {
    await follow('Run it again');
    expect(JSON.parse(await ctl(1, 'join-token list -f json'))).toEqual([]);
  });

  it("has commands that print what the page's scripts read", async () => {
    await follow('Repeating init and join');
    await follow('Results as JSON');
    await follow('Changing settings from a script');
  });

  it('reports no change after a rotation', async () => {
    await ctl(1, 'rotate --force');
    await ctl(1, 'rotate --finish --force');
    expect(await succeed()).toEqual([]);
    await expectNoSecretInLogs();
  });

  it('updates Tenure and a setting that needs a restart, and loses no row', async () => {
    const writer = await writeThrough(db(2), 'steady');
    const daemons = () =>
      Promise.all(members().map((one) => one.run('systemctl show -p MainPID tenure@main')));
    const before = await daemons();
    await db(
      4,
    ).run(`dpkg-deb -R tenure.deb newer && sed -i '/^Version:/s/$/+1/' newer/DEBIAN/control
      dpkg-deb -Znone --root-owner-group -b newer tenure.deb
      echo '          max_connections: 150' >> inventory.yml`);
    expect(await succeed()).toEqual([
      "Copy Tenure's package",
      'Install or update Tenure',
      'Apply the settings',
      expect.stringMatching(/^Restart/),
    ]);
    expect((await daemons()).filter((pid, index) => pid === before[index])).toEqual([]);
    for (const one of members()) expect(await psql(one, 'SHOW max_connections')).toBe('150');
    await expectNoLostRow(db(2), writer);
    await stopWriter();
  });

  it('founds no cluster on an empty first machine while the others are unknown', async () => {
    await machines.bootNew('db1');
    const unknown = /Nothing is known about db2, db3/;
    await expectRefusal(`${PLAYBOOK} --limit db1`, unknown);
    const routes = (verb: string) =>
      [2, 3].map((number) => `sudo ip route ${verb} unreachable ${db(number).address}`).join(';');
    await db(4).run(`${routes('add')}; rm -f ~/.ansible/cp/*`);
    await expectRefusal(PLAYBOOK, unknown);
    await db(4).run(routes('del'));
  });

  it('stops with the remedy, and then joins that machine', async () => {
    await expectRefusal(PLAYBOOK, /run tenurectl member remove db1/);
    await follow('Replace a machine');
    expect(await psql(db(1), SYSTEM)).toBe(system);
    await expect.poll(() => etcdVoters(db(1)), PATIENTLY).toEqual(['db1', 'db2', 'db3']);
    await expectNoSecretInLogs();
  });
});
