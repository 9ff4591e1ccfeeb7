import { expect, it } from 'vitest';
import { examine } from '../../../src/health/examine.ts';
import { voidRules } from '../../../src/health/void-rules.ts';
import { parseRules } from '../../../src/postgres/diagnostics/hba-rules.ts';
import { type Changes, factsWith, known, login } from './facts.ts';

const machines = ['10.0.0.11/32', '10.0.0.12/32'];
const ALICE = 'hostssl shop alice 10.1.0.0/24 md5';

it.each<[string[], (boolean | null)[]]>([
  [
    [
      'local all all peer',
      'host all all ::1/128 trust',
      'host all bob all reject',
      'host all all ::/0 md5',
    ],
    [],
  ],
  [['host all all 10.1.0.7/32 reject'], [false]],
  [[ALICE, 'host all alice all reject'], [false]],
  [
    ['host all postgres 10.0.0.0/24 trust', 'host replication all samehost md5'],
    [true, true],
  ],
  [['host all all .example.com md5'], [null]],
  [['host all all 10.0.0.0/8 md5'], []],
  [['host all alice 10.0.0.0/24 reject', ALICE], []],
  [[...machines.map((one) => `host all alice ${one} reject`), ALICE], []],
  [
    ['host all alice 10.0.0.11/32 reject', ALICE],
    [true, false],
  ],
  [['host all bob 10.0.0.0/24 reject', ALICE], [false]],
])('finds the void rules among %j', (lines, expected) => {
  const found = voidRules(parseRules(lines), machines, ['10.1.0.0/16']);
  expect(found.map(({ matchesProxied }) => matchesProxied)).toEqual(expected);
});

const access = { clients: ['10.1.0.0/16'], machines, ignored: [] };
const findings = (changes: Changes) => examine(factsWith(changes)).findings;

it('reports a member that does not enforce the list', () => {
  const found = findings({ n1: { access, hba: { value: { networkRules: 1 } } } });
  expect(found.filter(({ id }) => id === 'hba.networks-not-enforced')).toMatchObject([
    { member: 'n2' },
  ]);
});

it('reports the key in a hand-written cluster, and no rule there', () => {
  const ignored = [{ key: 'client_networks', why: 'no init' }];
  expect(findings({ both: { access: { ...access, machines: null, ignored } } })).toMatchObject([
    { id: 'hba.key-ignored' },
  ]);
});

it('advises listing a member that arrives through NAT', () => {
  const logins = known([login({ outcome: 'hba', address: '192.0.2.1' })]);
  const found = findings({ n1: { access, logins } }).find(
    ({ id }) => id === 'hba.replication-rejected',
  );
  expect(found?.remedy[0]?.command).toContain('tenure.client_networks=["10.1.0.0/16","192.0.2.1"]');
});

it('reports a proxy to which tenure-machine cannot apply the list', () => {
  const problems = [
    'cannot apply tenure.client_networks to PgBouncer: set auth_type',
    'cannot reload',
  ];
  const etcd = {
    voter: true,
    learner: false,
    compared: true,
    fault: null,
    differs: false,
    unsafeVersion: null,
  };
  const ownEtcd = known({ quorum: true, machines: [{ name: 'n1', ...etcd, problems }] });
  const found = examine({ ...factsWith(), ownEtcd }).findings.filter(({ id }) =>
    id.startsWith('hba.'),
  );
  expect(found).toMatchObject([{ id: 'hba.networks-not-enforced', member: 'n1' }]);
});
