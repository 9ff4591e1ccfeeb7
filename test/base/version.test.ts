import { describe, expect, it } from 'vitest';
import { releaseRefusal, THIS_RELEASE } from '../../src/base/version.ts';
import type { Member } from '../../src/core/model/model.ts';
import { isPeer, startRefusal } from '../../src/core/model/release.ts';
import { acceptedAnswer, offerSchema } from '../../src/machines/protocol.ts';
import { LinkJudge } from '../../src/machines/sites/link.ts';
import { readReport, sideSchema } from '../../src/machines/sites/report.ts';
import { isSuperseded } from '../../src/machines/sites/roles.ts';
import { decodeMember, encodeMember } from '../../src/store/codec/members.ts';
import { cluster, member } from '../core/observations.ts';

describe('this release', () => {
  const { version } = THIS_RELEASE;

  it.each([
    [{ version: '0.6.0' }, null],
    [{ version: '0.6.3' }, null],
    [{ version: '0.7.0', oldestPeer: '0.6.0' }, null],
    [{ version: '0.5.0' }, 'runs Tenure 0.5.0, but this release works only with 0.6.0 and later'],
    [{ version: '0.5.12' }, expect.stringContaining('only with 0.6.0')],
    [{ version: 'garbage' }, expect.stringContaining('only with 0.6.0')],
    [{ version: '0.9.0', oldestPeer: '0.8.0' }, expect.stringContaining(`but this is ${version}`)],
  ])('judges %o', (peer, refusal) => expect(releaseRefusal(peer)).toEqual(refusal));
});

it('works with the next release, whatever that is called', () => {
  const own = { version: '0.9.0', oldestPeer: '0.8.0' };
  for (const version of ['0.10.0', '1.0.0'])
    expect(releaseRefusal({ version, oldestPeer: '0.9.0' }, own)).toBeNull();
});

const decoded = (tenure: object) => decodeMember(JSON.stringify({ tenure }), () => undefined);

it('publishes the flags that 0.6.0 reads in a member key', () => {
  const key = JSON.parse(encodeMember(decoded({ version: '0.7.0', oldest_peer: '0.6.0' })));
  expect(key.tenure).toEqual({
    version: '0.7.0',
    oldest_peer: '0.6.0',
    fast_forward: true,
    maintenance: true,
    failover_slots: true,
    site_roles: true,
  });
});

it('takes a member of a refused release neither for a peer nor for Patroni', () => {
  const old = decoded({ version: '0.5.0', fast_forward: true });
  expect([isPeer(old), old.tenure === null]).toEqual([false, false]);
  expect(isPeer(decoded({ version: '0.6.0' }))).toBe(true);
});

describe('a starting daemon', () => {
  const running = (name: string, tenure: object, more: Partial<Member> = {}): Member =>
    member(name, { tenure: decoded(tenure).tenure, ...more });
  const [OLD, PREVIOUS] = [{ version: '0.5.0' }, { version: '0.6.0' }];
  const CURRENT = { version: THIS_RELEASE.version, oldest_peer: THIS_RELEASE.oldestPeer };
  const refusal = (leader: string | null, members: Member[], mayRunPrimary = false) => {
    const key = { name: leader ?? '', leaseId: 'l', createRevision: 1, modRevision: 1 };
    const view = cluster({ leader: leader === null ? null : key, members });
    return startRefusal(view, { ...THIS_RELEASE, name: 'own', mayRunPrimary });
  };

  it('is refused under a leader that is two releases away, with the way forward', () => {
    expect(refusal('a', [running('a', OLD)])).toMatch(
      /^cannot start: a runs Tenure 0\.5\.0, .*each release in turn.*all at once/,
    );
  });

  it('is refused while the last update has left a member behind', () => {
    expect(refusal('a', [running('a', PREVIOUS), running('b', OLD)])).toContain('b runs');
  });

  it.each([
    ['under the previous release', 'a', [running('a', PREVIOUS)]],
    ['beside an old machine that has returned', 'a', [running('a', CURRENT), running('b', OLD)]],
    ['when only an old machine has booted before it', null, [running('b', OLD)]],
    ['as the leader', 'own', [running('own', OLD), running('b', OLD)]],
    ['beside its own former key', 'a', [running('a', PREVIOUS), running('own', OLD)]],
    ['beside a dead key', 'a', [running('a', PREVIOUS), running('b', OLD, { leaseId: null })]],
  ])('starts %s', (_case, leader, members) => expect(refusal(leader, members)).toBeNull());

  it('starts if it has a primary to look after', () => {
    expect(refusal('a', [running('a', OLD)], true)).toBeNull();
  });
});

describe('a linked site', () => {
  const description = { scope: 'west', machines: [], authorities: [] };
  const claim = { scope: 'west', speaker: 'w1', leads: true, term: 9, following: false };
  const of050 = { ...claim, server: null, stamp: '', description, secrets: [] };
  const of060 = { ...of050, role: 'primary' };
  const far = { version: '0.9.0', oldestPeer: '0.8.0' };

  it('is heard if it sends what 0.6.0 sends', () => expect(readReport(of060)).toEqual(of060));

  it.each([
    ['an old one', of050, 'too old'],
    ['a later one', { ...of060, release: far }, 'runs Tenure 0.9.0'],
  ])('is refused with the way forward, and only its claim is read: %s', (_case, body, why) => {
    const answer = readReport(body);
    expect(answer).toEqual({ ...claim, role: 'primary', refusal: expect.stringContaining(why) });
    const own = { ...sideSchema.parse(of060), scope: 'shop' };
    expect(new LinkJudge().judge(own, 'west', answer, 0)).toMatchObject({
      state: 'unreachable',
      why: expect.stringMatching(/^west runs .*each release in turn/),
    });
    const site = { other: description, leads: true, isFirst: true, otherTerm: 0, settings: {} };
    // With an equal term, the other site cannot be relied on to stop.
    const stops = [8, 9, 10].map((term) => isSuperseded({ ...site, term }, answer));
    expect(stops).toEqual([true, true, false]);
  });
});

it("refuses the offer of a cluster that lacks what this release's checks need", () => {
  const schema = offerSchema.pick({ needs: true });
  const postgres = { extensions: [], libraries: [], locales: [], unknown: [] };
  const needs = { postgres, tablespaces: [], programs: {}, files: {}, writable: {} };
  expect(acceptedAnswer(schema, { needs })).toHaveProperty(
    'why',
    expect.stringContaining('too old'),
  );
  expect(acceptedAnswer(schema, { needs: { ...needs, collations: {} } }).known).toBe(true);
});
