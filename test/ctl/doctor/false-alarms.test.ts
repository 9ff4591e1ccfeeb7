/** A source that does not answer causes no finding, and takes no command from a remedy. */
import { expect, it } from 'vitest';
import { gather } from '../../../src/ctl/doctor/gather.ts';
import { examine } from '../../../src/health/examine.ts';
import type { Facts } from '../../../src/health/facts.ts';
import { Scene } from '../scene.ts';
import { endpoint, factsWith, known, UNKNOWN } from './facts.ts';

const reported = (facts: Facts, id: string): string =>
  examine(facts)
    .findings.filter((one) => one.id === id)
    .map((one) => JSON.stringify(one))
    .join();

it.each([
  ['the cluster', false],
  ['one endpoint', false],
  ['nothing', true],
])('after reading %s from etcd, reports a lost quorum: %s', async (read, lost) => {
  const { session } = await Scene.of();
  if (read !== 'the cluster')
    Object.assign(session.store, { read: () => Promise.reject(new Error('no answer')) });
  const facts = await gather(
    {
      ...session,
      inspectEtcd: async () => [endpoint(read === 'one endpoint' ? {} : { readMs: UNKNOWN })],
      inspectOwnEtcd: async () => ({ quorum: false, machines: [] }),
    },
    [],
  );
  expect(reported(facts, 'etcd.no-quorum') !== '').toBe(lost);
  expect(JSON.stringify(examine(facts).unchecked).includes('etcd has a quorum')).toBe(!lost);
});

const slot = { database: 'shop', plugin: 'pgoutput' };
const status = { problems: ['n1: permanent logical slot feed is missing'] };

it("takes a missing slot's entry from etcd if no member has diagnostics", async () => {
  const scene = await Scene.of();
  await scene.change('config', { slots: { feed: slot } });
  const facts = { ...(await gather(scene.session, [])), status: factsWith({ status }).status };
  expect(reported(facts, 'slots.logical-unusable')).toMatch(/-d shop.*pg_create_logical.*pgoutput/);
});

it("takes a missing slot's entry from a standby", () => {
  const facts = factsWith({
    status,
    n2: { policy: { logicalSlots: [{ name: 'feed', ...slot }] } },
  });
  expect(reported(facts, 'slots.logical-unusable')).toMatch(/-d shop.*pg_create_logical.*pgoutput/);
});

it.each([
  ['a fresh certificate', '2030-05-31', UNKNOWN, /^$/],
  ['an overdue renewal', '2030-05-01', UNKNOWN, /restart tenure-machine/],
  ['an external etcd', '2030-05-31', known(null), /--cert-file/],
])('judges %s without the list of machines', (_name, notBefore, ownEtcd, expected) => {
  const certificate = { notBefore, notAfter: '2030-06-03' };
  const metrics = known({ quotaBytes: 100, meanFsyncMs: 1, certificate });
  const facts = factsWith({
    n1: { certificates: [{ setting: 'restapi.certfile', ...certificate }] },
    facts: { services: UNKNOWN, ownEtcd, etcd: [endpoint({ url: 'https://e1:2379', metrics })] },
  });
  expect(reported(facts, 'certificates.expiring')).toMatch(expected);
});
