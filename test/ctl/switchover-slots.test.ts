/** What `switchover` and `failover` say and do about logical slots. */
import { expect, it, vi } from 'vitest';
import { Scene } from './scene.ts';

const usable = (...usable_slots: string[]) => ({ tenure: { version: '1', usable_slots } });

async function sceneWith(logical: object): Promise<Scene> {
  const scene = await Scene.of();
  await scene.change('status', { logical: { primary: 'n1', ...logical } });
  for (const name of ['n2', 'n3']) await scene.change(`members/${name}`, usable());
  return scene;
}

it('names a slot that the standbys do not keep', async () => {
  const scene = await sceneWith({ other_slots: ['feed'] });
  expect(await scene.said('switchover', '--force')).toMatch(
    /Warning: the switchover loses the logical slot feed, /,
  );
});

it('names every slot of which the candidate of a failover has no copy', async () => {
  const scene = await sceneWith({
    failover_slots: ['a', 'b'],
    other_slots: ['c'],
    consumer_slots: ['c'],
  });
  await scene.change('members/n2', usable('a'));
  const said = await scene.said('failover', '--force', '--candidate', 'n2');
  expect(said.match(/(?<=failover loses the logical slot )\w+/g)).toEqual(['b', 'c']);
});

it.each([{ other_slots: ['feed'], consumer_slots: ['feed'] }, { failover_slots: ['feed'] }])(
  'requests a switchover only once the candidate has a copy of %j',
  async (logical) => {
    const scene = await sceneWith(logical);
    await scene.change('sync', { sync_standby: 'n2' });
    const said = scene.said('switchover', '--force', '--candidate', 'n2');
    await vi.waitFor(
      () => expect(scene.person.output).toContain('Waiting for the standbys'),
      10_000,
    );
    expect(scene.requests).toEqual([]);
    await scene.change('members/n2', usable('feed'));
    await vi.waitFor(() => {
      scene.clock.advance(250);
      expect(scene.requests).toHaveLength(1);
    }, 10_000);
    expect(await said).not.toContain('loses');
  },
);

it('names an initial copy', async () => {
  const scene = await sceneWith({ other_slots: ['invalid', 'pg_16395_sync_16388_7301'] });
  const said = await scene.said('switchover', '--force');
  expect(said).toMatch(
    /loses the logical slot invalid.*\n.*initial copy.*pg_16395_sync_16388_7301/,
  );
});

it('names a slot that only the candidate has', async () => {
  const scene = await sceneWith({ lost: ['wanted'] });
  await scene.change('members/n1', usable());
  await scene.change('members/n2', usable('old', 'wanted'));
  const said = await scene.said('switchover', '--force', '--candidate', 'n2');
  expect(said.match(/(?<=n2 has the logical slot )\w+/g)).toEqual(['old']);
});
