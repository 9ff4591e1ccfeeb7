/** The plans, refusals and steps of `tenurectl backup restore --in-place`, over a store in memory. n1 leads. */
import { describe, expect, it } from 'vitest';
import type { RestoreRecord } from '../../../../src/core/model/restore.ts';
import type { ClusterStore } from '../../../../src/store/cluster.ts';
import { PREVIEW, SWITCHED } from '../../../restore/records.ts';
import { Scene } from '../../scene.ts';
import { drive } from '../drive.ts';
import { SWITCHED as UPGRADED } from '../upgrade/records.ts';

const SERVER = {
  obstacleToKeeping: null,
  logicalSlots: [],
  physicalSlots: [],
  subscriptions: [],
  readers: [],
  poolers: true,
};
const CHECK = { problems: [], backup: { label: 'F', bytes: 1 }, server: SERVER };
const NO_ROOM = { backup: undefined, obstacle: '/data needs at least 9 MB more free space' };

interface Setup {
  readonly record?: RestoreRecord;
  readonly checks?: Record<string, object | number>;
  /** What the daemons make of a record that the command writes. */
  readonly daemons?: (record: RestoreRecord) => RestoreRecord;
}

async function sceneWith({
  record,
  checks = {},
  daemons = (same) => same,
}: Setup = {}): Promise<Scene> {
  const scene = await Scene.of();
  if (record) await scene.put('tenure/restore', JSON.stringify(record));
  scene.reply = async (name, request) => {
    const check = checks[name] ?? {};
    if (request.endsWith('restore/check'))
      return typeof check === 'number'
        ? { status: check }
        : { text: JSON.stringify({ ...CHECK, ...check }) };
    if (request.startsWith('PUT')) {
      const { record: written, modRevision } = writes(scene).at(-1);
      await (scene.session.store as ClusterStore).restore.replace(daemons(written), modRevision);
      return {};
    }
    const role =
      name === 'n1' ? { role: 'primary' } : { role: 'replica', replication_state: 'streaming' };
    const xlog = { location: 1, replayed_location: 1 };
    return {
      text: JSON.stringify({ state: 'running', ...role, xlog, patroni: { scope: 'bench', name } }),
    };
  };
  return scene;
}

const restore = (scene: Scene, ...args: string[]) =>
  drive(scene, scene.run('backup', 'restore', '--in-place', ...args));
const writes = ({ requests }: Scene) =>
  requests
    .filter((request) => request.includes(' PUT '))
    .map((request) => JSON.parse(request.slice(request.indexOf('{'))));
const toPreview =
  (error?: string) =>
  ({ request }: RestoreRecord): RestoreRecord => ({
    request: request && { ...request, phase: 'preview', psql: 'psql', error },
  });

describe('the plan of a restore in place', () => {
  it('names what is lost and what must start again, and a dry run writes nothing', async () => {
    const server = {
      ...SERVER,
      logicalSlots: ['feed'],
      physicalSlots: ['n2', 'west'],
      readers: ['n3', 'east'],
      subscriptions: ['inflow'],
    };
    const scene = await sceneWith({ checks: { n1: { server }, n3: NO_ROOM } });
    expect(await restore(scene, '--time', '2020-01-01 12:00 UTC', '--dry-run')).toBe('ok');
    const { output } = scene.person;
    expect(output).toMatch(
      /n2 restores backup F .* after 2020-01-01T12:00:00\+00:00 will be lost/s,
    );
    expect(output.match(/^Note: .*/gm)).toEqual(
      ['slot feed', 'slot west', '"east"', 'whether n3 is rewound', 'subscription inflow'].map(
        (name) => expect.stringContaining(name),
      ),
    );
    expect(writes(scene)).toEqual([]);
  });

  it.each<[string, Setup, string[]]>([
    ['n2, n3: /data needs at least 9 MB', { checks: { n2: NO_ROOM, n3: NO_ROOM } }, ['--end']],
    ['n3: it runs Patroni', { checks: { n3: 501 } }, ['--end']],
    ['n9 is not a running member', {}, ['--end', '--member', 'n9']],
    ['there is no restore to continue', {}, []],
    ['is still open', { record: { last: SWITCHED } }, ['--lsn', '0/1']],
    [
      'run tenurectl backup restore --in-place --cancel',
      { record: { request: PREVIEW } },
      ['--rollback'],
    ],
    [
      'n1 does not have the abandoned data',
      { record: { last: SWITCHED }, checks: { n1: { obstacle: 'gone' } } },
      ['--rollback'],
    ],
    ['still in progress', { record: { last: { ...SWITCHED, served: false } } }, ['--finish']],
    ['use --rollback or --finish', { record: { last: SWITCHED } }, ['--cancel']],
    ['cannot be used with', {}, ['--end', '--from', 'other']],
  ])('refuses: %s', async (text, setup, args) => {
    const scene = await sceneWith(setup);
    expect(await restore(scene, ...args, '--force')).toContain(text);
    expect(writes(scene)).toEqual([]);
  });

  it("names the copy's subscriptions and warnings, and not those of the present data", async () => {
    const request = { ...PREVIEW, subscriptions: ['former'], warnings: ['backup F is damaged'] };
    const checks = { n1: { server: { ...SERVER, subscriptions: ['recent'] } } };
    const scene = await sceneWith({ record: { request }, checks });
    expect(await restore(scene, '--dry-run')).toBe('ok');
    expect(scene.person.output).toMatch(
      /former will be disabled.*\n.*recent is missing.*\nWarning: backup F is damaged/,
    );
  });

  it.each<[string[], string | null | undefined, string[], RegExp]>([
    [[], null, ['n3'], /n3 will be rewound.*\nn1 will be cloned/],
    [
      [],
      'it does not stream',
      [],
      /n1, n3 will be cloned.*n3 is not rewound, because it does not/s,
    ],
    [[], undefined, [], /n1, n3 will be cloned/],
    [['--clone'], null, [], /n1, n3 will be cloned/],
  ])('with %j and the obstacle %s, rewinds %j', async (args, whyCloned, rewinds, text) => {
    const checks = { n1: { whyCloned: null }, n2: { whyCloned: null }, n3: { whyCloned } };
    const scene = await sceneWith({ record: { request: PREVIEW }, checks, daemons: toPreview() });
    await restore(scene, ...args, '--force');
    expect(scene.person.output).toMatch(text);
    expect(writes(scene)[0].record.request.rewinds).toEqual(rewinds);
  });

  it('promises no passwords, and no list of slots, that it cannot read', async () => {
    const scene = await sceneWith({
      record: { last: SWITCHED },
      checks: { n1: { server: undefined } },
    });
    expect(await restore(scene, '--rollback', '--dry-run')).toBe('ok');
    expect(scene.person.output).toMatch(/may get former passwords back.*no primary has listed/s);
  });

  it('does not say that a removed member has the abandoned data', async () => {
    const scene = await sceneWith({ record: { last: { ...SWITCHED, keepers: ['n4'] } } });
    await scene.put('tenure/removed', '["n4"]');
    expect(await restore(scene, '--finish', '--dry-run')).toBe('ok');
    expect(scene.person.output).toContain('No member has the abandoned data');
  });

  it('refuses in a pause and during an upgrade', async () => {
    const scene = await sceneWith();
    await scene.change('config', { pause: true });
    await scene.put('tenure/upgrade', JSON.stringify(UPGRADED));
    expect(await restore(scene, '--end')).toMatch(/^2 problems/);
    expect(scene.person.warnings.join()).toMatch(/a major upgrade is open.*paused/);
  });
});

describe('the command', () => {
  it.each([
    [['--force'], false],
    [['--force', '--preview'], true],
    [[], true],
  ])('with %j, says how to switch later: %s', async (args, hinted) => {
    const scene = await sceneWith({ daemons: toPreview() });
    await restore(scene, '--end', ...args);
    expect(scene.person.output).toContain('has the data of');
    expect(scene.person.output.includes('To switch to them later')).toBe(hinted);
  });

  it("keeps a relative time when it is run again, and switches only on the cluster's name", async () => {
    const scene = await sceneWith({ daemons: toPreview() });
    for (const answer of ['y', 'other']) {
      scene.person.answers = [answer];
      expect(await restore(scene, '--time', '10 minutes ago')).toMatch(/^Aborted/);
    }
    expect(writes(scene)).toMatchObject([{ record: { request: { phase: 'restoring' } } }]);
  });

  it('does not force a switch to an old preview of the same relative time', async () => {
    const target = { kind: 'time', epochMs: 0, iso: '1970-01-01T00:00:00+00:00' } as const;
    const point = { target, given: '{"time":"10 minutes ago"}', text: target.iso };
    const scene = await sceneWith({
      record: { request: { ...PREVIEW, point } },
      daemons: toPreview(),
    });
    expect(await restore(scene, '--time', '10 minutes ago', '--force')).toMatch(
      /has a preview of 1970.*--cancel/,
    );
    expect(writes(scene)).toEqual([]);
  });

  it('says that --end loses what was archived after the preview was made', async () => {
    const scene = await sceneWith({
      record: { request: { ...PREVIEW, lastTransaction: '11:00 UTC' } },
    });
    await restore(scene, '--dry-run');
    expect(scene.person.output).toContain('committed after 11:00 UTC will be lost');
  });

  it('does not force a switch to an old preview of --end', async () => {
    const request = { ...PREVIEW, lastTransaction: '1969-12-31 00:00:00.000000 UTC' };
    const scene = await sceneWith({ record: { request }, daemons: toPreview() });
    expect(await restore(scene, '--end', '--force')).toMatch(/has a preview of 1969.*--cancel/);
    expect(writes(scene)).toEqual([]);
  });

  it('confirms --end with the time of its last transaction, and with the keepers of the plan', async () => {
    const request = { ...PREVIEW, lastTransaction: '11:00 UTC' };
    const scene = await sceneWith({ record: { request }, daemons: toPreview() });
    await restore(scene, '--force');
    expect(writes(scene)[0].record.request).toMatchObject({
      point: { text: '11:00 UTC' },
      keepers: ['n1'],
    });
  });

  it('does not repeat a confirmation that the daemons have withdrawn', async () => {
    const scene = await sceneWith({
      record: { request: PREVIEW },
      daemons: toPreview('n2 does not answer'),
    });
    scene.person.answers = ['bench'];
    expect(await restore(scene)).toMatch(/^the cluster was not switched: n2 does not answer/);
    expect(writes(scene)).toMatchObject([{ record: { request: { phase: 'confirmed' } } }]);
  });

  it('cancels a preview, and keeps the last switch for absent members', async () => {
    const last = { ...SWITCHED, id: 'earlier', finished: true };
    const scene = await sceneWith({ record: { request: PREVIEW, last } });
    expect(await restore(scene, '--cancel')).toBe('ok');
    expect(JSON.parse((await scene.value('tenure/restore')) ?? '')).toEqual({ last });
  });

  it('reports no success while a standby is on the abandoned timeline', async () => {
    const scene = await sceneWith({ record: { last: SWITCHED } });
    expect(await restore(scene, '--timeout', '2')).toMatch(/^no progress for 2 s: Cloning n2/);
  });

  it.each([
    ['reinit', 'bench', 'n3'],
    ['restart', '--rolling'],
    ['upgrade', '--to', '17'],
  ])('keeps %s away from a switch', async (...args) => {
    const scene = await sceneWith({ record: { request: { ...PREVIEW, phase: 'prepared' } } });
    const outcome = await drive(scene, scene.run(...args, '--force'));
    expect([outcome, ...scene.person.warnings].join()).toMatch(
      /a restore in place is (switching|open)/,
    );
  });
});
