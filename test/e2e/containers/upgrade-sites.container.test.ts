/** Two sites that the .deb of 0.5.0 has linked are updated one after the other. Each test builds on the previous one. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  eventually,
  installOptional,
  printStepTimes,
  psql,
  stopAtFirstFailure,
} from './cluster-checks.ts';
import { told } from './composed.ts';
import { Machines } from './machines.ts';
import type { SiteName } from './sites/orders.ts';
import { confirming, DOCTOR, otherThan, PATIENTLY, TwoSites } from './sites/two-sites.ts';
import { Tutorial } from './tutorial.ts';

const RELEASE = 'db05fb03';
if (!told('TENURE_TEST_PREVIOUS_COMMIT').startsWith(RELEASE))
  throw new Error(`run this file with \`containers.sh --from ${RELEASE} tutorial\``);

const STEP_MS = 600_000;
/** Both packages have the same version number. */
const PROGRAMS = 'cat /usr/lib/tenure/dist/*/lib/machine.cjs | sha256sum';

const machines = new Machines('198.18.6.');
const sites = new TwoSites(machines, { shop: ['db1'], west: ['dr1'] });
const ctl = (site: SiteName, args: string): Promise<string> =>
  confirming(sites.first(site), `sudo tenurectl ${args}`).succeeds();

async function update(site: SiteName): Promise<void> {
  const machine = sites.first(site);
  const before = await machine.run(PROGRAMS);
  await machine.run('sudo dpkg -i new.deb');
  expect(await machine.run(PROGRAMS)).not.toBe(before);
  await eventually(machine, DOCTOR, /services\.outdated/);
  expect(await ctl(site, 'restart --rolling --pending --force')).toContain('Renewed the daemon');
}

async function move(to: SiteName, typedAt: SiteName): Promise<void> {
  const began = performance.now();
  await sites.orders.areWrittenAt(otherThan(to));
  await ctl(typedAt, 'switchover-site');
  await sites.expectWhole(to);
  await sites.orders.expectTurns(began, otherThan(to), to);
}

let changes = 0;

async function passesChangesOn(primary: SiteName): Promise<void> {
  const value = `${101 + changes++}s`;
  const standby = sites.first(otherThan(primary));
  await ctl(primary, `edit-config --force -p lock_timeout=${value}`);
  await sites.first(primary).run(`echo ${value} | sudo tenurectl secret set example`);
  await expect.poll(() => psql(standby, 'SHOW lock_timeout'), PATIENTLY).toBe(value);
  await eventually(standby, 'sudo cat /etc/tenure/secrets/example', new RegExp(`^${value}$`));
}

async function promoteDuringCut(promoted: SiteName): Promise<void> {
  const replaced = otherThan(promoted);
  await sites.cutLink();
  await sites.orders.areWrittenAt(replaced);
  const text = await ctl(promoted, 'promote-cluster');
  await sites.orders.areWrittenAt(promoted);
  await sites.orders.areWrittenAt(replaced);
  await sites.mendLink();
  await sites.stopsWriting(replaced);
  const stopped = performance.now();
  const lost = await sites.orders.expectAnnouncedLoss(text, sites.first(promoted));
  expect(await sites.orders.lackedBy(sites.first(replaced), lost)).toEqual([]);
  await eventually(sites.first(replaced), 'sudo tenurectl rejoin-site --dry-run', /Only it has/);
  await ctl(replaced, 'rejoin-site');
  await sites.orders.giveUp(lost, sites.all);
  await sites.expectWhole(promoted);
  await sites.orders.expectTurns(stopped, promoted);
}

beforeAll(async () => {
  await sites.boot();
  await installOptional(sites.all);
  await Promise.all(
    sites.all.map(async (one) => {
      await one.run('mv tenure_*.deb new.deb');
      await one.upload(told('TENURE_TEST_PREVIOUS_DEB'));
      await one.run('sudo dpkg -i tenure_*.deb');
    }),
  );
}, STEP_MS);
afterAll(() => sites.remove(), STEP_MS);

describe('two sites of 0.5.0', { timeout: STEP_MS }, () => {
  printStepTimes();
  stopAtFirstFailure(machines, new Tutorial(machines));

  it('are linked by that release', async () => {
    const printed = await ctl(
      'shop',
      'init --scope shop --stop-postgresql --backup-repository /mnt/backups',
    );
    const contact = `${sites.first('shop').address} --token ${/tenure1\.\S+/.exec(printed)?.[0]}`;
    await ctl('west', `init --standby-of ${contact} --scope west --stop-postgresql`);
    await sites.startApplication();
    await sites.expectWhole('shop');
  });

  it('stay linked when the standby site is updated', async () => {
    await update('west');
    await passesChangesOn('shop');
    await sites.expectWhole('shop');
  });

  it('move to the updated site by its command, and back by the old command', async () => {
    await move('west', 'west');
    await passesChangesOn('west');
    await move('shop', 'shop');
  });

  it('move to the updated site by the old command, and back by its own', async () => {
    await move('west', 'shop');
    await move('shop', 'west');
  });

  it('leave the old site running through a drill at the updated one', async () => {
    const began = performance.now();
    await ctl('west', 'promote-cluster --drill');
    sites.orders.isRehearsing = true;
    await sites.orders.areWrittenAt('west');
    // The old site has heard of the drill, which it takes for a second primary.
    await eventually(sites.first('shop'), DOCTOR, /sites\.two-primaries/);
    await sites.orders.areWrittenAt('shop');
    await ctl('west', 'rejoin-site');
    sites.orders.isRehearsing = false;
    await sites.orders.giveUp(sites.orders.writtenAt('west', began), sites.all);
    await sites.expectWhole('shop');
  });

  it('stop the old site when the updated one was promoted during a cut', () =>
    promoteDuringCut('west'));

  it('stop the updated site when the old one was promoted during a cut', () =>
    promoteDuringCut('shop'));

  it('stay linked when the primary site is updated too, and can still move', async () => {
    await update('shop');
    await passesChangesOn('shop');
    await move('west', 'shop');
    await ctl('west', 'backup create --type incr');
    // A primary site of one machine always has the finding that it cannot fail over.
    for (const machine of sites.all)
      await eventually(machine, DOCTOR, /^Passed: .*backup, sites, services/m);
  });
});
