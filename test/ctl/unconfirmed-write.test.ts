/** Commands whose write a member has made, although its answer says otherwise or is lost. */
import { beforeEach, expect, it } from 'vitest';
import { withWritesThroughApi } from '../../src/ctl/api-store.ts';
import { withConfirmedWrites } from '../../src/ctl/confirmed-writes.ts';
import { writeRecord } from '../../src/ctl/maintenance/member-checks.ts';
import { WRITE_UNCONFIRMED } from '../../src/protocol/problem-texts.ts';
import { StoreUnavailable } from '../../src/store/keyvalue.ts';
import { Scene } from './scene.ts';

const why = `etcd: no answer; ${WRITE_UNCONFIRMED}`;
const RECORD = {
  kind: 'drain',
  title: 'Draining n2',
  command: 'tenurectl drain n2',
  startedAt: '2026-01-01T00:00:00.000Z',
  runner: 'this',
  progress: 'starting',
  state: null,
};

let scene: Scene;
beforeEach(async () => {
  scene = await Scene.of();
});

it("recognizes each of a session's writes in etcd", async () => {
  const { session } = scene;
  const lost = new Proxy(session.store, {
    get: (store, name) => {
      const method: unknown = Reflect.get(store, name);
      if (typeof method !== 'function') return method;
      return async (...args: unknown[]) => {
        const result: unknown = await method.apply(store, args);
        if (name === 'read') return result;
        throw new StoreUnavailable('etcd: no answer', true);
      };
    },
  });
  const { store } = withConfirmedWrites({ ...session, store: lost });
  expect(await store.writeList('silences', { silences: [] }, 0)).toBe(true);
  expect(await store.writeFailover({ leader: 'n1', candidate: 'n2', scheduledAt: null })).toBe(
    true,
  );
  expect(await store.deleteFailover((await store.read()).failover?.modRevision ?? 0)).toBe(true);
  await store.writeDrained('n2', { since: RECORD.startedAt, etcd: [] });
  const modRevision = await store.writeProcedure({
    modRevision: 0,
    record: RECORD,
    running: false,
  });
  expect(modRevision).toBe((await store.read()).procedure?.modRevision);
  const release = { modRevision: modRevision ?? 0, record: null, running: false };
  expect(await store.writeProcedure(release)).toBe(0);
  await store.removeCluster();
});

it.each([
  ['its own write', '{"ttl":40}', true],
  ['another write', '{"ttl":50}', false],
])('tells a conflict with %s after a member did not answer', async (_what, stored, written) => {
  const { session } = scene;
  const { config } = await session.store.read();
  scene.reply = async (member) => {
    if (member !== 'n1') return { status: 409 };
    await scene.put('config', stored);
    return new Error('no answer in 15000 ms');
  };
  const throughApi = withWritesThroughApi(session.store, session.members);
  const { store } = withConfirmedWrites({ ...session, store: throughApi });
  const revision = config.kind === 'valid' ? config.modRevision : 0;
  expect(await store.replaceConfig({ ttl: 40 }, revision)).toBe(written);
});

it('reports a pause that is stored', async () => {
  scene.reply = async () => {
    await scene.change('config', { pause: true });
    return { status: 502, why };
  };
  expect(await scene.said('pause')).toContain('Success: cluster management is paused');
});

it('reports a scheduled switchover that is stored', async () => {
  const scheduled = '2099-01-01T00:00:00+00:00';
  scene.reply = async (_member, request) => {
    if (request !== 'POST switchover') return {};
    const body = JSON.parse(scene.requests.at(-1)?.replace(/^[^{]*/, '') ?? '');
    await scene.put('failover', JSON.stringify({ leader: 'n1', scheduled_at: body.scheduled_at }));
    return { status: 503, text: 'failed to write failover key into DCS', why };
  };
  const text = await scene.said('switchover', '--force', '--scheduled', scheduled);
  expect(text).toContain('Switchover is scheduled');
});

it('says that a token may exist whose secret was lost', async () => {
  scene.reply = (member) => (member === 'n1' ? { status: 503 } : { status: 409, text: 'exists' });
  await expect(scene.run('token', 'create', 'alice', '--role', 'viewer')).rejects.toThrow(
    'run tenurectl token revoke alice, and create it again',
  );
});

it('says that the record of an upgrade may still be written', async () => {
  scene.reply = () => ({ status: 503 });
  const { session } = scene;
  const wait = async (ms: number) => scene.clock.advance(ms);
  const clock = Object.assign(session.clock, { wait });
  await expect(
    writeRecord({ ...session, clock }, 'upgrade', { record: {}, modRevision: 0 }),
  ).rejects.toThrow('may still take effect');
});
