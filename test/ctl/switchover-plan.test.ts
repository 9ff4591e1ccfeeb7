/** `switchover --dry-run` never starts a switchover, whatever the leader answers. */
import { expect, it } from 'vitest';
import { Scene } from './scene.ts';

it.each([
  ['runs Patroni, which does not support --dry-run', { status: 503, text: '{"patroni": {}}' }],
  ['answered 503: no etcd', { status: 503, text: '{"message": "no etcd"}' }],
  ['answered 502: Bad Gateway', { status: 502, text: 'Bad Gateway' }],
  ['does not answer: refused', new Error('refused')],
])('fails when the leader %s', async (message, reply) => {
  const scene = await Scene.of();
  const before = await scene.value('failover');
  scene.reply = () => reply;
  await expect(scene.run('switchover', '--dry-run')).rejects.toThrow(`the leader n1 ${message}`);
  expect([scene.requests, scene.person.questions]).toEqual([[], []]);
  expect(await scene.value('failover')).toBe(before);
});

it('cannot be scheduled', async () => {
  const scene = await Scene.of();
  const scheduled = scene.run('switchover', '--dry-run', '--scheduled', '2099-01-01T00:00');
  await expect(scheduled).rejects.toThrow('cannot be used with');
});
