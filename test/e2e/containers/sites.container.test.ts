/**
 * Types the guide to a second site on systemd machines that share a repository, with the settings that `init` gives
 * them, while an application writes. Each test builds on the previous one.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { guarantee, waitFor } from '../../support/lab/index.ts';
import {
  asRoot,
  eventually,
  installOptional,
  joinThrough,
  printStepTimes,
  psql,
  stopAtFirstFailure,
} from './cluster-checks.ts';
import { type Machine, Machines } from './machines.ts';
import { fetchBack } from './sites/discarded-rows.ts';
import { type Order, PASSWORD } from './sites/orders.ts';
import { followSiteLost } from './sites/site-lost.ts';
import { confirming, DOCTOR, PATIENTLY, TwoSites } from './sites/two-sites.ts';
import { fill, type Step } from './transcript.ts';
import { Tutorial } from './tutorial.ts';

const STEP_MS = 600_000;
const FULL_BACKUP = /\d{8}-\d{6}F/;
const BACKUPS = 'sudo ls /mnt/backups/backup /mnt/backups/backup/shop';
const HISTORIES = "sudo find /mnt/backups/archive -name '*.history'";
const STARTED = 'SELECT pg_postmaster_start_time(), pg_is_in_recovery()';
const SWITCH_WAL = 'SELECT pg_walfile_name(pg_switch_wal())';
/** The first wait follows the demotion of the source, so no site accepts writes then. */
const KILLED_MOVE = `exec 3< <(exec tenurectl switchover-site --force 2>&1); pid=$!
  sed /^Waiting/q <&3; kill -KILL $pid; cat <&3`;
const ALL_ORDERS = '\\connect shop\nTABLE orders ORDER BY site, id';

const machines = new Machines('198.18.5.');
const tutorial = new Tutorial(machines);
const sites = new TwoSites(machines, { shop: ['db1', 'db2'], west: ['dr1', 'dr2'] });
const ctl = (name: string, args: string): Promise<string> =>
  machines.get(name).run(`sudo tenurectl ${args}`);

/** The command under a heading of the guide that contains `words`. */
function shown(heading: string, words: string): Step {
  const step = tutorial
    .steps(heading, 'second-site')
    .find(({ command }) => command.includes(words));
  if (step === undefined) throw new Error(`"${heading}" shows no command with "${words}"`);
  // The guide shows only the important lines of each output.
  return { ...step, output: ['…', ...step.output.flatMap((line) => [line, '…'])] };
}

const start = ({ machine, command }: Step) =>
  confirming(machines.get(machine), fill(command, tutorial.values));

async function type(heading: string, words: string): Promise<string> {
  const step = shown(heading, words);
  const output = await start(step).succeeds();
  tutorial.check(step, output);
  return output;
}

/** For a command whose exit code tells of its findings. */
async function report(heading: string, words: string): Promise<true> {
  const step = shown(heading, words);
  return tutorial.check(step, (await machines.get(step.machine).type(step.command)).output);
}

/** A command line that prints the address of the server which libpq chooses among these. */
function asApplication(hosts: readonly Machine[], port: number, wanted: string): string {
  const host = hosts.map(({ address }) => address).join();
  const settings = `host=${host} port=${port} user=shop password=${PASSWORD} target_session_attrs=${wanted}`;
  return `psql '${settings}' -Atc 'SELECT inet_server_addr()'`;
}

async function expectNoWalOn(timelines: readonly string[]): Promise<void> {
  const found = await machines
    .get('db1')
    .run("sudo find /mnt/backups/archive -name '0*-*' -printf '%f\\n'");
  const segments = found.split('\n');
  expect(segments).toContainEqual(expect.stringMatching(/^00000001/));
  expect(segments.filter((name) => timelines.includes(name.slice(0, 8)))).toEqual([]);
}

/** Waits until the repository has every commit so far. */
async function archiveWal(primary: Machine): Promise<void> {
  const file = await psql(primary, SWITCH_WAL);
  await eventually(primary, 'sudo find /mnt/backups/archive', new RegExp(`${file}-`));
}

beforeAll(async () => {
  await sites.boot();
  await tutorial.install();
  await installOptional(sites.all);
}, STEP_MS);
afterAll(() => sites.remove(), STEP_MS);

describe('two sites with one repository', { timeout: STEP_MS }, () => {
  let oldestBackup: string;
  /** As in the name of a WAL file. */
  const drillTimelines: string[] = [];
  /** The rows that the last rewind of a site discards. */
  let lost: Order[];

  printStepTimes();
  stopAtFirstFailure(machines, tutorial);

  it('are founded, and production has its first backup', async () => {
    await ctl(
      'db1',
      'init --scope shop --stop-postgresql --pgbouncer --backup-repository /mnt/backups',
    );
    await joinThrough(machines.get('db1'), machines.get('db2'));
    await eventually(machines.get('db1'), 'sudo tenurectl backup list', FULL_BACKUP);
    oldestBackup = FULL_BACKUP.exec(await ctl('db1', 'backup list'))?.[0] ?? '';
    const created = await type('Set up the second site', 'join-token');
    tutorial.values.token = /(tenure1\.\S+)/.exec(created)?.[1] ?? '';
    await type('Set up the second site', 'init');
    await type('Connect applications', 'connection');
    await joinThrough(machines.get('dr1'), machines.get('dr2'));
    await sites.startApplication();
    await sites.expectWhole('shop');
    await type('Set up the second site', 'list');
  });

  it('go through a drill with a failover, which leaves production and its repository alone', async () => {
    const [db1, dr1, dr2] = [machines.get('db1'), machines.get('dr1'), machines.get('dr2')];
    const production = () =>
      Promise.all([psql(db1, STARTED), db1.run(BACKUPS), db1.run(HISTORIES)]);
    const finishSegment = async (primary: Machine): Promise<void> => {
      await sites.orders.areWrittenAt('west', PATIENTLY.timeout);
      drillTimelines.push((await psql(primary, SWITCH_WAL)).slice(0, 8));
    };
    const before = await production();
    const began = performance.now();
    await type('Rehearse the loss of a site', 'promote-cluster');
    await type('Rehearse the loss of a site', 'PGOPTIONS');
    await sites.orders.areWrittenAt('shop');
    await sites.orders.expectTurns(began, 'shop');
    expect(await dr1.run(asApplication([dr1, db1], 5432, 'read-write'))).toBe(db1.address);
    // The pool now remembers that its servers are read-only.
    await eventually(dr1, asApplication([dr1], 6432, 'read-only'), /./);
    sites.orders.isRehearsing = true;
    await finishSegment(dr1);
    await expect(ctl('dr1', 'backup create')).rejects.toThrow(/drill/);
    for (const machine of [db1, dr1]) await eventually(machine, DOCTOR, /sites\.drill/);

    // Neither a failover and a reboot out of shop's sight nor the return of the link may end the drill.
    await sites.cutLink();
    await dr1.run('sudo systemctl stop tenure@main');
    expect(await sites.primaryAt('west')).toBe(dr2);
    await finishSegment(dr2);
    await dr1.reboot();
    await sites.mendLink();
    await eventually(dr1, 'sudo tenurectl switchover --force --candidate dr1', /./);
    await finishSegment(dr1);
    await eventually(db1, DOCTOR, /sites\.drill/);

    await type('Rehearse the loss of a site', 'rejoin-site');
    sites.orders.isRehearsing = false;
    await sites.orders.giveUp(sites.orders.writtenAt('west', began), sites.all);
    await sites.expectWhole('shop');
    expect(await production()).toEqual(before);
    await expectNoWalOn(drillTimelines);
  });

  it('move the primary to west, whose PgBouncer is no longer read-only', async () => {
    const began = performance.now();
    await sites.orders.areWrittenAt('shop');
    await type('Move the primary', 'switchover-site');
    await sites.expectWhole('west');
    await sites.orders.expectTurns(began, 'shop', 'west');
    const dr1 = machines.get('dr1');
    await eventually(dr1, asApplication([dr1], 6432, 'read-write'), new RegExp(dr1.address));
  });

  it('finish the move back by themselves after its command is killed', async () => {
    const began = performance.now();
    await sites.orders.areWrittenAt('west');
    const printed = await machines.get('dr1').run(asRoot(KILLED_MOVE));
    expect(printed).not.toContain('Promoting the target');
    await sites.expectWhole('shop');
    await sites.orders.expectTurns(began, 'west', 'shop');
  });

  it('undo a mistaken promotion, and keep every commit and backup of production', async () => {
    const began = performance.now();
    await sites.cutLink();
    expect(await type('If the primary site is lost', 'promote-cluster')).toContain('stop shop');
    await sites.orders.areWrittenAt('west');
    // Retention keeps two full backups.
    for (const _ of [1, 2])
      await eventually(machines.get('dr1'), 'sudo tenurectl backup create', /./);
    await sites.orders.areWrittenAt('shop');
    await sites.mendLink();
    await sites.stopsWriting('shop');
    await waitFor(
      'the choice',
      PATIENTLY.timeout,
      () => report('Choose which site to keep', 'doctor'),
      PATIENTLY.interval,
    );

    await type('Undo the promotion', 'promote-cluster');
    const undone = performance.now();
    await type('Undo the promotion', 'rejoin-site');
    lost = sites.orders.writtenAt('west', began);
    await sites.orders.expectTurns(undone, 'shop');
    await sites.orders.giveUp(lost, sites.all);
    await sites.expectWhole('shop');
    expect(await machines.get('db1').run(BACKUPS)).toContain(oldestBackup);
  });

  it('give back the rows that west had accepted meanwhile', async () => {
    const [member, primary] = [machines.get('dr1'), await sites.primaryAt('shop')];
    await fetchBack({ tutorial, sites }, { member, primary }, lost);
  });

  it('lose no more with the primary site than promote-cluster announces', async () => {
    await sites.cutLink();
    // The repository stays with west, so that these last rows are in no archive either.
    for (const machine of sites.at('shop'))
      await machine.run('sudo mount -t tmpfs -o mode=755 absent /mnt/backups');
    await sites.orders.areWrittenAt('shop');
    await Promise.all(sites.at('shop').map((one) => one.cutPower()));
    const printed = await followSiteLost(tutorial, machines.get('dr1'), () =>
      type('If the primary site is lost', 'promote-cluster'),
    );
    await sites.orders.areWrittenAt('west');
    lost = await sites.orders.expectAnnouncedLoss(printed, await sites.primaryAt('west'));
    expect(lost.length).toBeGreaterThanOrEqual(10);
  });

  it('take the lost site back, which accepts no write meanwhile', async () => {
    const began = performance.now();
    await sites.mendLink(sites.at('west'));
    await Promise.all(sites.at('shop').map((one) => one.powerOn()));
    await sites.stopsWriting('shop');
    await eventually(machines.get('db1'), DOCTOR, /rejoin-site/);
    await type('Save the data that you give up', '--dry-run');
    await type('Save the data that you give up', 'pg_dumpall');
    const dump = (await machines.get('db1').run('cat shop.sql')).split('\n');
    expect(dump).toEqual(expect.arrayContaining(lost.map(({ site, id }) => `${site}\t${id}`)));
    const plan = await type('Keep the promoted site', 'rejoin-site');
    expect(Number(/Only it has (\d+) commits/.exec(plan)?.[1])).toBeGreaterThanOrEqual(lost.length);
    await sites.orders.giveUp(lost, sites.all);
    await sites.expectWhole('west');
    await sites.orders.expectTurns(began, 'west');
  });

  it('give back the rows that the return has discarded', async () => {
    const [member, primary] = [machines.get('db1'), await sites.primaryAt('west')];
    await fetchBack({ tutorial, sites }, { member, primary }, lost);
  });

  it('move the primary home, and doctor finds nothing wrong with the sites or the backups', async () => {
    await ctl('db1', 'switchover-site --force --to shop');
    await sites.expectWhole('shop');
    await ctl('db1', 'backup verify');
    for (const name of ['db1', 'dr1'])
      await eventually(machines.get(name), 'sudo tenurectl doctor', /Passed: .*sites.* 0 errors/s);
  });

  it("restore every row from production's oldest backup, and no other", async () => {
    await sites.orders.stop();
    const primary = await sites.primaryAt('shop');
    await archiveWal(primary);
    await expectNoWalOn(drillTimelines);
    const copy = await machines.bootNew('db4');
    await tutorial.install([copy]);
    await installOptional([copy]);
    await guarantee('bad restore', async () => {
      const from = `--restore-from /mnt/backups --backup ${oldestBackup}`;
      const printed = await ctl('db4', `init ${from} --scope copy --stop-postgresql --force`);
      expect(printed).toContain(`backup ${oldestBackup}`);
      expect(await sites.orders.lackedBy(copy)).toEqual([]);
      expect(await psql(copy, ALL_ORDERS)).toBe(await psql(primary, ALL_ORDERS));
    });
  });
});
