import { describe, expect, it } from 'vitest';
import { dynamicFaults } from '../../../src/config/dynamic-validation.ts';
import { demoteCluster, promoteCluster } from '../../../src/ctl/sites/cluster-role.ts';
import { type SiteOptions, SiteSwitchover } from '../../../src/ctl/sites/switchover-site.ts';
import { ManualClock } from '../../store/manual-clock.ts';
import { diagnostics, known, setting } from '../doctor/facts.ts';
import { END, type FakeSite, standby, twoSites } from './fake-sites.ts';

function move(a: FakeSite, b: FakeSite, options: Partial<SiteOptions> = {}): Promise<void> {
  const all = { force: true, maxLag: 1, timeout: 0, ...options };
  return new SiteSwitchover({ source: a.session, target: b.session }, all, dynamicFaults).run();
}

describe('switchover-site', () => {
  it.each([1, 2, 3])('continues after losing the answer to write %i', async (lost) => {
    const [a, b] = await twoSites('start');
    let writes = 0;
    const onWrite: FakeSite['onWrite'] = async (write) => {
      const written = await write();
      if (await a.section()) a.shutDownAt(END);
      if (!(await b.section())) {
        b.promotedAt(END);
        a.leader = standby('standby_leader', END, 3);
      }
      if (++writes === lost) throw new Error('etcd timed out');
      return written;
    };
    for (const site of [a, b]) site.onWrite = onWrite;
    await expect(move(a, b)).rejects.toThrow(/etcd timed out.*do not promote either/);
    await move(a, b);
    expect(await a.section()).toEqual({ host: '10.0.2.1:5432,10.0.2.2:5432' });
    expect(await b.section()).toBeUndefined();
  });

  it.each([0, 1])(
    'yields to an opposite move that overtakes its write to site %i',
    async (index) => {
      const [a, b] = await twoSites('demoted');
      const slow = index === 0 ? a : b;
      slow.onWrite = async (write) => {
        slow.onWrite = (next) => next();
        await expect(move(b, a)).rejects.toThrow('configured as the primary site');
        return await write();
      };
      await expect(move(a, b, { timeout: 2 })).rejects.toThrow('another command changed');
      expect([await a.section(), await b.section()]).toEqual([undefined, { host: 'a' }]);
    },
  );

  it('says how to back out when the target does not catch up', async () => {
    const [a, b] = await twoSites('demoted');
    b.replica = standby('replica', 8);
    await expect(move(a, b)).rejects.toThrow(/timed out.*b2.*To back out/);
    expect(await b.section()).toBeDefined();
  });

  const logical = { slots: { orders: { type: 'logical', database: 'shop', plugin: 'pgoutput' } } };
  const limit = (value: string) => (name: string) => ({
    ...diagnostics(name),
    settings: known({ max_connections: setting(value) }),
  });
  it.each<[string, Partial<SiteOptions>, (a: FakeSite, b: FakeSite) => unknown]>([
    ['no physical slot dr', { primarySlotName: 'dr' }, () => undefined],
    [
      'no physical slot dr',
      { primarySlotName: 'dr' },
      (_, b) => b.change('config', { slots: { dr: {} }, postgresql: { use_slots: 'off' } }),
    ],
    [
      'no physical slot dr',
      { primarySlotName: 'dr' },
      (_, b) => b.change('config', { slots: { dr: { cluster_type: 'standby' } } }),
    ],
    [
      'rejects replication by rep from 192.0.2.1',
      {},
      (a) => a.change('members/a2', { conn_url: 'postgres://192.0.2.1/postgres' }),
    ],
    [
      'max_connections is 100 in the source',
      {},
      (a, b) => {
        a.diagnostics = limit('100');
        b.diagnostics = limit('200');
      },
    ],
    ['orders.*--abandon-logical-slots', { dryRun: true }, (a) => a.change('config', logical)],
    [
      'cdc.*--abandon-logical-slots',
      {},
      (a) =>
        a.slots?.push({
          name: 'cdc',
          type: 'logical',
          active: true,
          lost: false,
          retainedBytes: 0,
        }),
    ],
    [
      '^the target would create logical slot orders',
      { abandonLogicalSlots: true },
      (...sites) => Promise.all(sites.map((site) => site.change('config', logical))),
    ],
    ['address of the target is empty', { host: '' }, () => undefined],
    ['Aborted', { force: false }, (a) => a.person.answers.push('n')],
  ])('changes nothing: %s', async (cause, options, change) => {
    const [a, b] = await twoSites('start');
    await change(a, b);
    await expect(move(a, b, options)).rejects.toThrow(new RegExp(`${cause}.*Nothing was changed`));
    expect(await a.section()).toBeUndefined();
  });
});

describe('demote-cluster and promote-cluster', () => {
  it.each([
    ['demote-cluster --primary-slot-name dr', {}, 'At least --host, --port or --restore-command'],
    ['demote-cluster --port 70000', {}, 'from 1 to 65535'],
    ['demote-cluster --host b', {}, 'Aborted cluster demotion'],
    ['demote-cluster --host b', { pause: true }, 'Cluster is paused'],
    ['promote-cluster', {}, 'Cluster is already in the required state'],
    ['promote-cluster --group 1', {}, 'does not support Citus'],
  ])('refuses %s with %j', async (command, config, cause) => {
    const [a] = await twoSites('start');
    await a.change('members/a1', { role: 'primary' });
    await a.change('config', config);
    a.person.answers = ['n'];
    await expect(a.run(...command.split(' '))).rejects.toThrow(cause);
    expect(a.requests).toEqual([]);
  });

  it('sends the section to the leader and reports its refusal', async () => {
    const [a] = await twoSites('start');
    a.reply = () => ({ status: 400, text: 'no' });
    await expect(
      a.run('demote-cluster', '--force', '--port', '5', '--restore-command', 'cp'),
    ).rejects.toThrow('Failed to demote bench cluster: /config PATCH status code=400, (no)');
    expect(a.requests).toEqual([
      'a1 PATCH config {"standby_cluster":{"port":5,"restore_command":"cp"}}',
    ]);
  });

  it('promotes a site without a leader only while rejoin-site clones it', async () => {
    const [a] = await twoSites('start');
    await a.change('config', { standby_cluster: { host: 'b' } });
    const view = { ...(await a.session.store.read()), leader: null };
    const promote = (more = {}) => {
      const read = async () => ({ ...view, ...more });
      const store = Object.create(a.session.store, { read: { value: read } });
      return promoteCluster({ ...a.session, store }, true);
    };
    await expect(promote()).rejects.toThrow('Cluster has no leader');
    a.reply = () => ({ status: 400, text: 'no' });
    const copy = { id: 'a', system: '7', version: 17, members: ['a1'] };
    await expect(promote({ otherSite: { scope: 'b', copy } })).rejects.toThrow('code=400');
    expect(a.requests).toEqual(['a1 PATCH config {"standby_cluster":null}']);
  });

  it("gives up with the leader's reason", async () => {
    const [a] = await twoSites('start');
    await a.change('members/a1', { role: 'primary' });
    await a.change('config', { standby_cluster: { host: 'b' } });
    a.reply = () => ({
      status: 200,
      text: '{"state":"running","tenure":{"why":"the disk hangs"}}',
    });
    const clock = new ManualClock();
    clock.wait = async () => {
      clock.advance(60_000);
      if (clock.now() - start > 3_600_000) throw new Error('still waiting');
      return undefined as never;
    };
    const start = clock.now();
    await expect(
      demoteCluster({ ...a.session, clock }, { host: 'b', force: true }),
    ).rejects.toThrow('no progress for 10 minutes: a1: the disk hangs');
  });
});
