/** The plans and refusals of `tenurectl upgrade`, and its transactions, over a store in memory. n1 leads. */
import { describe, expect, it } from 'vitest';
import type { UpgradeRecord } from '../../../../src/core/model/upgrade.ts';
import type { ClusterStore } from '../../../../src/store/cluster.ts';
import { Scene } from '../../scene.ts';
import { drive } from '../drive.ts';
import { SWITCHED } from './records.ts';

const SERVER = {
  version: 15,
  bytes: 5000 * 1024 ** 2,
  schema: { databases: 0, tables: 0 },
  obstacleToKeeping: null,
  obstacleToLinking: 'it has tablespaces',
  idlePhysicalSlots: [],
  collations: [],
  outdated: [],
  logicalSlots: [],
  subscriptions: [],
  readers: [],
  outdatedExtensions: [],
  backups: false,
  poolers: true,
};

const CHECK = { problems: [], kept: null, server: SERVER };

async function sceneWith(
  checks: Record<string, object | number> = {},
  versions: Record<string, number> = {},
): Promise<Scene> {
  const scene = await Scene.of();
  scene.reply = (name, request) => {
    const check = checks[name] ?? {};
    if (request.endsWith('upgrade/check'))
      return typeof check === 'number'
        ? { status: check }
        : { text: JSON.stringify({ ...CHECK, ...check }) };
    const role =
      name === 'n1' ? { role: 'primary' } : { role: 'replica', replication_state: 'streaming' };
    const xlog = { location: 1, replayed_location: 1 };
    const server_version = (versions[name] ?? 17) * 10_000;
    return {
      text: JSON.stringify({
        state: 'running',
        ...role,
        xlog,
        server_version,
        patroni: { scope: 'bench', name },
      }),
    };
  };
  return scene;
}

const upgrade = (scene: Scene, ...args: string[]) =>
  drive(scene, scene.run('upgrade', ...args, '--force'));
const writes = (scene: Scene) => scene.requests.filter((request) => request.includes(' PUT '));
const noRoom = { server: { ...SERVER, obstacleToKeeping: 'its disk has no room for both' } };

describe('the plan of an upgrade', () => {
  it('chooses a keeper that can be cloned beside its data, and clones it last', async () => {
    const scene = await sceneWith({ n2: noRoom });
    await scene.change('config', { synchronous_mode_strict: true });
    expect(await upgrade(scene, '--to', '17', '--dry-run')).toBe('ok');
    expect(scene.person.output).toContain('Clone n2, then n3 (4.88 GB)');
    expect(scene.person.output).toContain(
      'until n2 is cloned: about 55 s at 100 MB/s.\nIn strict mode, commits wait for all that time.\nn3 keeps',
    );
    expect(writes(scene)).toEqual([]);
  });

  it('says which standby links', async () => {
    const links = { server: { ...SERVER, obstacleToLinking: null } };
    const planWith = async (checks: Record<string, object>): Promise<string> => {
      const scene = await sceneWith(checks);
      expect(await upgrade(scene, '--to', '17', '--dry-run')).toBe('ok');
      return scene.person.output;
    };
    expect(await planWith({ n1: links, n2: links, n3: links })).toMatch(
      /Upgrade n3 by hard links.*Clone n2 \(.*until n3 is linked: about 5 s.*n2 keeps/s,
    );
    const delayed = { server: { ...SERVER, obstacleToLinking: 'it delays its replay' } };
    expect(await planWith({ n1: links, n2: links, n3: delayed })).toMatch(
      /Clone n3, then n2.*n3 cannot use hard links, because it delays its replay/s,
    );
  });

  it('points to the logical method beside Patroni', async () => {
    const scene = await sceneWith({ n2: 501 });
    expect(await upgrade(scene, '--to', '17')).toMatch(
      /^n2: it runs Patroni; use the logical method/,
    );
    expect(writes(scene)).toEqual([]);
  });

  it('names the slots and readers of the standbys too', async () => {
    const server = {
      ...SERVER,
      logicalSlots: ['feed'],
      readers: ['east'],
      idlePhysicalSlots: ['n1', 'west'],
    };
    const scene = await sceneWith({ n2: { server } });
    expect(await upgrade(scene, '--to', '17', '--dry-run')).toMatch(
      /^the logical slot feed cannot be kept/,
    );
    expect(await upgrade(scene, '--to', '17', '--dry-run', '--abandon-logical-slots')).toBe('ok');
    expect(scene.person.output.match(/^Note: .*/gm)).toEqual(
      ['slot feed', '"east"', 'slot west'].map((name) => expect.stringContaining(name)),
    );
  });

  it('carries slots and subscriptions over where the primary can, unless they are abandoned', async () => {
    const copies = { ...SERVER, logicalSlots: ['feed'], subscriptions: ['orders'] };
    const server = { ...copies, carried: { unread: [], allowedPlugins: 'pgoutput,wal2json' } };
    const scene = await sceneWith({ n1: { server }, n2: { server: copies } });
    expect(await upgrade(scene, '--to', '18', '--dry-run')).toBe('ok');
    expect(scene.person.output).toMatch(
      /slot feed is carried over.*\n.*orders continues.*\n.*-p output_plugin_libraries=pgoutput,wal2json/,
    );
    expect(await upgrade(scene, '--to', '18', '--dry-run', '--abandon-logical-slots')).toBe('ok');
    expect(scene.person.output).toMatch(/slot feed cannot be kept.*\n.*orders continues/);
  });

  it('names every obstacle of the cluster', async () => {
    const scene = await sceneWith({ n1: { server: { ...SERVER, subscriptions: ['orders'] } } });
    await scene.change('config', { pause: true });
    await scene.change('members/n2', { pending_restart: true });
    await scene.change('status', { retain_slots: ['n1', 'n4'] });
    expect(await upgrade(scene, '--to', '17')).toMatch(/^4 problems found/);
    expect(scene.person.warnings.join('\n')).toMatch(
      /paused\n.*n2 has a pending restart.*\n.*slot n4 is absent.*\n.*subscription orders/,
    );
  });
});

describe('after the switch', () => {
  async function switched(
    more: Partial<UpgradeRecord>,
    ...args: Parameters<typeof sceneWith>
  ): Promise<Scene> {
    const scene = await sceneWith(...args);
    await scene.put('tenure/upgrade', JSON.stringify({ ...SWITCHED, ...more }));
    return scene;
  }

  it('reports no success while a member runs the old version', async () => {
    const scene = await switched({}, {}, { n2: 15 });
    expect(await upgrade(scene, '--to', '17', '--timeout', '5')).toMatch(
      /^no progress for 5 s: Cloning n2/,
    );
  });

  it('says that the statistics are incomplete', async () => {
    const scene = await switched({ statistics: 'vacuumdb failed' });
    expect(await upgrade(scene, '--to', '17')).toBe('ok');
    expect(scene.person.output).toContain('The statistics are incomplete');
  });

  it('refuses a rollback unless the keeper has the old data', async () => {
    const scene = await switched({}, { n2: { kept: '15' } });
    expect(await upgrade(scene, '--rollback')).toMatch(
      /^n3 does not have the data of PostgreSQL 15/,
    );
    expect(writes(scene)).toEqual([]);
  });

  it('refuses a rollback once the cluster has become a standby cluster', async () => {
    const scene = await switched({}, { n3: { kept: '15' } });
    await scene.change('config', { standby_cluster: { host: 'west' } });
    expect(await upgrade(scene, '--rollback', '--dry-run')).toMatch(/^this is a standby cluster/);
  });

  it('names the replication that a rollback breaks', async () => {
    const replication = {
      logicalSlots: ['feed'],
      subscriptions: ['orders'],
      readers: ['n2', 'site'],
      idlePhysicalSlots: [],
    };
    const scene = await switched({}, { n1: { replication }, n3: { kept: '15' } });
    expect(await upgrade(scene, '--rollback', '--dry-run')).toBe('ok');
    expect(scene.person.output).toMatch(
      /logical slot feed.*\n.*subscription orders will be disabled.*\n.*client "site"/,
    );
  });

  it('says that a rollback promotes a standby that is never elected', async () => {
    const scene = await switched({}, { n3: { kept: '15' } });
    await scene.change('members/n3', { tags: { nofailover: true } });
    expect(await upgrade(scene, '--rollback', '--dry-run')).toBe('ok');
    expect(scene.person.output).toContain('makes n3 the primary despite its tag nofailover');
  });

  it('says that no rollback is possible without a keeper', async () => {
    const scene = await switched({ keeper: null });
    expect(await upgrade(scene, '--to', '17')).toBe('ok');
    expect(scene.person.output).toContain('No member keeps the data of PostgreSQL 15');
  });

  it("says that a standby's data may lack the last primary's transactions", async () => {
    const scene = await switched({ ready: ['n2', 'n3'] }, { n3: { kept: '15' } });
    expect(await upgrade(scene, '--rollback', '--dry-run')).toBe('ok');
    expect(scene.person.output).toMatch(/n2 keeps the data.*\n.*n1, keeps nothing/);
  });

  it('says what the reversal of a rollback loses', async () => {
    const back = { rollback: true, former: SWITCHED.target, target: SWITCHED.former };
    const scene = await switched(
      { ...back, source: 'n3', keeper: 'n2', ready: [] },
      { n2: { kept: '17' } },
    );
    expect(await upgrade(scene, '--to', '17', '--dry-run')).toBe('ok');
    expect(scene.person.output).toMatch(
      /that n2 had not received .* will be lost.*\nUnlogged tables/,
    );
  });

  it('refuses another upgrade while the indexes of the last are being rebuilt', async () => {
    const target = { version: 17, system: '7000000000000000017' };
    const scene = await switched({ phase: 'finished', statistics: undefined, target });
    await scene.put('initialize', target.system);
    expect(await upgrade(scene, '--to', '18', '--dry-run')).toMatch(
      /^the indexes of the last upgrade/,
    );
  });

  it('refuses a rollback to a drained member', async () => {
    const scene = await switched({}, { n3: { kept: '15' } });
    await scene.put('tenure/drained/n3', '{}');
    expect(await upgrade(scene, '--rollback')).toMatch(/^n3 is drained/);
  });

  it('refuses a rolling restart until the standbys are cloned', async () => {
    const scene = await switched({ ready: ['n1'] });
    expect(await drive(scene, scene.run('restart', '--rolling', '--force'))).toMatch(
      /^a major upgrade is in progress/,
    );
  });

  it('refuses to delete the old data before the new primary has run', async () => {
    expect(await upgrade(await switched({ ready: [] }), '--finish')).toMatch(
      /^the upgrade is still in progress/,
    );
  });

  it('refuses to delete the old data without a primary, and names the rollback', async () => {
    const scene = await switched({});
    await scene.put('leader', 'gone');
    expect(await upgrade(scene, '--finish')).toMatch(/may be all that is left.*--rollback/);
  });

  it('refuses another upgrade until the finish', async () => {
    expect(await upgrade(await switched({}), '--to', '18')).toMatch(
      /^the last upgrade has not ended/,
    );
  });
});

describe('the transactions', () => {
  it('commit an upgrade only for the present leader, and a rollback only without one', async () => {
    const scene = await Scene.of();
    const store = scene.session.store as ClusterStore;
    const before = await scene.value('initialize');
    const { leaseId } = await store.grantLease(30);
    expect(await store.upgrade.switchAsLeader(SWITCHED, 0, { leaseId, modRevision: 1 })).toBe(
      false,
    );
    expect(
      await store.upgrade.switchBack(SWITCHED, 0, {
        leaseId,
        history: [],
        timeline: 9,
        seen: null,
      }),
    ).toBe(false);
    expect([await scene.value('initialize'), await scene.value('tenure/upgrade')]).toEqual([
      before,
      undefined,
    ]);
  });
});
