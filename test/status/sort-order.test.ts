/** Whether a standby counts as sorting differently, at each stage of a move from glibc 2.36 to 2.41. */
import { expect, it } from 'vitest';
import type { CollationVersions } from '../../src/core/model/collations.ts';
import { SortOrder } from '../../src/status/sort-order.ts';
import * as given from '../core/observations.ts';

const STANDBY = given.standbySql('n1');
const [OLD, NEW] = [{ libc: '2.36' }, { libc: '2.41' }];

function ledBy(collations?: CollationVersions) {
  const tenure = { version: '1', incarnation: null, ...(collations && { collations }) };
  return given.cluster({ members: [given.member('n1', { role: 'primary', tenure })] });
}

function standby(recorded: string | null, provided: CollationVersions, name = 'libc'): SortOrder {
  const order = new SortOrder();
  order.read({ used: [{ name, recorded }], provided }, STANDBY.postmasterStartTime);
  return order;
}

it.each<[string, string | null, CollationVersions, CollationVersions | undefined, string]>([
  ['before the move', '2.36', OLD, OLD, 'same'],
  ['a new standby of an old primary', '2.36', NEW, OLD, 'different'],
  ['a new standby between the switchover and the refresh', '2.36', NEW, NEW, 'same'],
  ['an old standby between the switchover and the refresh', '2.36', OLD, NEW, 'different'],
  ['an old standby after the refresh', '2.41', OLD, NEW, 'different'],
  ['a new standby of a primary that publishes nothing', '2.36', NEW, undefined, 'different'],
  ['an old standby of a primary that publishes nothing', '2.36', OLD, undefined, 'same'],
  ['a new standby on PostgreSQL 14', null, NEW, OLD, 'different'],
])('%s', (_what, recorded, own, primary, verdict) => {
  const order = standby(recorded, own);
  order.observedCluster(ledBy(primary), given.settings());
  expect(order.verdict(STANDBY)).toBe(verdict);
});

it('ignores a library that no collation uses', () => {
  const order = standby('2.36', { ...OLD, ICU: '153.128.46' });
  order.observedCluster(ledBy({ ...OLD, ICU: '153.120.42' }), given.settings());
  expect(order.verdict(STANDBY)).toBe('same');
});

it.each([
  ['153.128.46', 'same'],
  ['153.120.42', 'different'],
])('judges an ICU locale that is new to a primary with ICU %s by the library', (ICU, verdict) => {
  const order = standby('153.120', { ICU: '153.128.46', 'ICU de': '153.128' }, 'ICU de');
  order.observedCluster(ledBy({ ICU }), given.settings());
  expect(order.verdict(STANDBY)).toBe(verdict);
});

it("remembers the primary's versions for the election after its loss", () => {
  const order = standby('2.36', OLD);
  order.observedCluster(ledBy(NEW), given.settings());
  order.observedCluster(given.cluster({ leader: null, members: [] }), given.settings());
  expect(order.verdict(STANDBY)).toBe('different');
  expect(order.verdict({ ...STANDBY, inRecovery: false })).toBe('same');
});

it('goes by the catalogs in a standby cluster', () => {
  const order = standby('2.36', NEW);
  order.observedCluster(ledBy(NEW), given.settings());
  order.observedCluster(ledBy(NEW), given.settings({ standbyCluster: true }));
  expect(order.verdict(STANDBY)).toBe('different');
});

it('trusts no server that has started since the last read', () => {
  const order = new SortOrder();
  order.expectReads();
  expect(order.verdict(STANDBY)).toBe('unchecked');
  expect(standby('2.36', OLD).verdict({ ...STANDBY, postmasterStartTime: 'later' })).toBe(
    'unchecked',
  );
});

it('gives no standby reads while the primary refuses clients for its indexes', () => {
  const primary = standby('2.36', NEW);
  primary.hold = 'outdated';
  for (const own of [OLD, NEW]) {
    const order = standby('2.36', own);
    order.observedCluster(ledBy(primary.published()), given.settings());
    expect(order.verdict(STANDBY)).toBe('different');
  }
  primary.hold = null;
  expect(primary.published()).toEqual(NEW);
});
