import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Step, Upstream, UpstreamFacts } from '../../../src/core/model/model.ts';
import {
  bestAnswer,
  type RemoteAnswer,
  rememberRemote,
} from '../../../src/core/standby-cluster/remote.ts';
import { demotionFaults } from '../../../src/core/standby-cluster/section.ts';
import { itDecides } from '../decisions.ts';
import * as given from '../observations.ts';
import { all } from '../situations.ts';
import { cases, R8, R9 } from './cases.ts';

itDecides(cases);

function createsPrimary(step: Step): boolean {
  if (step.do !== 'startJob') return step.do === 'claim';
  const { job } = step;
  return (
    ['bootstrap', 'promote'].includes(job.kind) || (job.kind === 'start' && job.as === 'primary')
  );
}

it('has a rule, and creates no primary, in every 11th situation', () => {
  const wrong = new Set<string>();
  let count = 0;
  for (const seen of all()) {
    count += 1;
    if (count % 11 !== 0) continue;
    const { rule, steps } = decide({
      ...seen,
      settings: { ...seen.settings, standbyCluster: true, synchronousMode: 'off' },
      memory: { ...seen.memory, standbyCluster: { servers: [R8], source: null } },
    });
    if (rule === 'none' || steps.some(createsPrimary)) wrong.add(rule);
  }
  expect([...wrong]).toEqual([]);
}, 180_000);

it.each<[string, Partial<UpstreamFacts>, Partial<UpstreamFacts>, Upstream]>([
  ['a primary before a standby', { inRecovery: true, lsn: 9000 }, {}, R9],
  ['the primary on the later timeline', { lsn: 9000 }, { timeline: 2 }, R9],
  [
    'its present standby while that has more',
    { inRecovery: true, lsn: 6000 },
    { inRecovery: true, lsn: 7000 },
    R8,
  ],
  [
    'another standby that alone has more',
    { inRecovery: true },
    { inRecovery: true, lsn: 7000 },
    R9,
  ],
])('follows %s', (_what, r8, r9, expected) => {
  const answers: RemoteAnswer[] = [
    { server: R8, facts: given.upstream(r8) },
    { server: R9, facts: given.upstream(r9) },
  ];
  expect(bestAnswer(answers, given.running(given.standbySql('r8')))?.server).toBe(expected);
});

it('learns of the standby cluster from other members without /config, and forgets it under a primary', () => {
  const look = { ...given.replica(), ended: null };
  const members = [given.member('n1', { role: 'standby_leader' })];
  const cluster = given.known(given.cluster({ members, config: { kind: 'absent' } }));
  const learnt = rememberRemote(undefined, { ...look, cluster });
  expect(learnt).toBeDefined();
  expect(rememberRemote(learnt, look)).toBeUndefined();
});

it('refuses the section beside a refused release, but not beside Patroni', () => {
  const members = [
    given.member('old', { tenure: { version: '0.1.0', incarnation: null, refusal: 'is too old' } }),
    given.member('patroni', { tenure: null }),
    given.member('new', { tenure: { version: '0.1.0', incarnation: null, standbyCluster: false } }),
  ];
  const section = { standby_cluster: { host: 'r8' } };
  expect(demotionFaults({}, section, members)).toEqual([expect.stringContaining('old is too old')]);
  expect(demotionFaults({}, section, members.slice(1))).toEqual([]);
  expect(demotionFaults(section, { ...section, pause: true }, members)).toEqual([]);
});
