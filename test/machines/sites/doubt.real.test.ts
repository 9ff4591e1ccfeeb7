/** Commands that could discard what only another member or site has. In a group, each test continues the previous one. */
import { globSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { CHECKOUT, guarantee, Lab, waitFor } from '../../support/lab/index.ts';
import { run } from '../../support/lab/run.ts';
import { CREATE, FORCE, hasRows, insert, refused } from '../recovery/recovery-site.ts';
import { found, INIT, siteIn, succeeded, TestMachine } from '../site.ts';
import { NO_SCHEDULE } from '../storage.ts';

vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 });
const POLL = { timeout: 60_000, interval: 1000 };
const DAEMON = 'bin/tenure';

let lab: Lab;
/** An empty machine at the address of db1. */
let rebuilt: TestMachine;
let [db1, db2, dr1] = [] as unknown as [TestMachine, TestMachine, TestMachine];

const receives = (machine: TestMachine, note: string) =>
  waitFor(`the row on ${machine.name}`, POLL.timeout, async () =>
    (await machine.values('SELECT note FROM t')).includes(note),
  );

function open(): void {
  lab = Lab.open();
  const machine = siteIn(lab);
  [db1, db2, dr1] = [machine('db1'), machine('db2'), machine('dr1')];
  rebuilt = new TestMachine(lab, 'rebuilt', db1.address, {});
}

/** Founds shop with db1, and then west with dr1 while the others join. All have the row `everywhere`. */
async function foundSites(others: readonly TestMachine[], ...options: string[]): Promise<void> {
  const token = await found([db1], ...options);
  await db1.values(CREATE);
  await db1.values(insert('everywhere'));
  await db1.admit(token, ...others);
  await dr1.setUp('init', '--standby-of', db1.contact, '--token', token, '--scope', 'west');
  for (const one of [...others, dr1]) await receives(one, 'everywhere');
}

const initAgain = (...more: string[]) => rebuilt.run(...INIT, ...rebuilt.identity, ...more);

describe('after the loss of the primary, whose last commit only the other site has', () => {
  beforeAll(async () => {
    open();
    await foundSites([db2]);
    await db2.stop(DAEMON);
    await db1.values(insert('only at west'));
    await receives(dr1, 'only at west');
    await db1.powerOff();
    await db2.start(DAEMON);
  });
  afterAll(() => lab.close());

  it('founds no second cluster at its address, unless that is asked for', async () => {
    expect(await initAgain()).toMatchObject({
      code: 1,
      text: expect.stringMatching(/has a member at .* add --new-cluster/),
    });
    expect((await initAgain('--dry-run')).text).toContain('former-cluster');
    succeeded(await initAgain('--dry-run', '--new-cluster'));
  });

  it('refuses to recover, and names the loss in the plan of one who insists', async () => {
    expect(await refused(db2, 'recover', '--dry-run')).toMatch(
      /the site west has later WAL.*promote-cluster.*--ignore-other-site/,
    );
    expect(succeeded(await db2.run('recover', '--dry-run', '--ignore-other-site'))).toMatch(
      /What will be lost:.*Any later commit at the site west.*What is kept/s,
    );
  });

  it('keeps that commit by the commands that the refusal names', async () => {
    succeeded(await dr1.ctl('promote-cluster', '--force'));
    expect(succeeded(await db2.run('recover', ...FORCE))).toContain('comes back as a standby site');
    await guarantee('two writers', async () =>
      expect(await db2.values('SELECT pg_is_in_recovery()')).toEqual([true]),
    );
    succeeded(await db2.ctl('rejoin-site', ...FORCE));
    for (const one of [dr1, db2])
      await guarantee('lost commit', () => hasRows(one, ['everywhere', 'only at west']));
  });
});

describe('a replaced site whose former primary is stopped, and has more than the leader', () => {
  beforeAll(async () => {
    open();
    await foundSites([db2]);
    // Otherwise db2 would not become the leader without db1.
    await db1.edit('-s', 'synchronous_mode=false', '-s', 'failsafe_mode=false');
    for (const one of [db2, dr1]) await one.stop(DAEMON);
    await db1.values(insert('only on db1'));
    await db1.stop(DAEMON);
    await dr1.start(DAEMON);
    const promote = async () => succeeded(await dr1.ctl('promote-cluster', '--force'));
    await waitFor('the promotion of west', POLL.timeout, promote, POLL.interval);
    await db2.start(DAEMON);
  });
  afterAll(() => lab.close());

  it('names that commit in the plan of rejoin-site', async () => {
    const plan = async () => (await db2.ctl('rejoin-site', '--dry-run')).text;
    await expect.poll(plan, POLL).toContain('streams from west again');
    expect(await plan()).toMatch(/^(?!.*loses nothing).*Only db1 has 1 commit after/s);
  });

  it('asks the members again after the question', async () => {
    const cwd = lab.path('question');
    await run(['mkfifo', join(cwd, 'answer')]);
    const command = [join(CHECKOUT, 'bin/tenurectl'), '-c', db2.layout.tenure, 'rejoin-site'];
    const asking = await lab.spawn(['sh', '-c', 'exec "$@" <>answer', 'sh', ...command], {
      name: 'question',
      cwd,
    });
    const output = () => readFileSync(asking.log, 'utf8');
    await expect.poll(output, POLL).toContain("Type the cluster's name");
    await db1.stop('serve-machine');
    await writeFile(join(cwd, 'answer'), 'shop\n');
    expect((await asking.exited).code).toBe(1);
    expect(output()).toContain('db1 has changed since the plan');
  });

  it('waits for a member that cannot be asked, unless told otherwise', async () => {
    expect(await db2.ctl('rejoin-site', ...FORCE)).toMatchObject({
      code: 1,
      text: expect.stringMatching(/db1 could not be asked.*--ignore-absent/s),
    });
    expect(succeeded(await db2.ctl('rejoin-site', '--ignore-absent', ...FORCE))).toMatch(
      /^(?!.*loses nothing).*shop is the standby site/s,
    );
  });
});

describe('two sites of one machine each, with a shared repository', () => {
  let repository: string;
  const stored = (pattern: string) => globSync(pattern, { cwd: repository }).sort();

  beforeAll(async () => {
    open();
    repository = lab.path('repository');
    await foundSites([], '--backup-repository', repository);
    await waitFor('a backup', POLL.timeout, () => stored('backup/shop/latest').length > 0);
    await dr1.edit(...NO_SCHEDULE, '-s', 'tenure.backup.retention=1');
    await db1.powerOff();
    await waitFor('west to notice', POLL.timeout, () =>
      dr1.logs().includes('shop does not answer'),
    );
  });
  afterAll(() => lab.close());

  it('founds no second cluster in place of the primary site', async () => {
    expect((await initAgain('--dry-run')).text).toContain(`expects a machine at ${db1.address}`);
  });

  it('writes nothing to the stanza once the standby site is split off', async () => {
    const before = stored('*/shop/**');
    // Without --force, and without anyone to answer the question.
    expect((await dr1.ctl('remove-site')).code).toBe(1);
    expect(succeeded(await dr1.ctl('list'))).toContain('Other site');
    const said = succeeded(await dr1.ctl('remove-site', '--force'));
    succeeded(await dr1.ctl('promote-cluster', '--force'));
    succeeded(await dr1.ctl('backup', 'create', '--type', 'full'));
    await guarantee('bad restore', () => expect(stored('*/shop/**')).toEqual(before));
    const stanza = /now has the stanza (\S+)\./.exec(said)?.[1];
    expect(stored(`backup/${stanza}/2*F`)).toHaveLength(1);
  });
});
