/** A data directory on which PostgreSQL cannot start (rules S4, S7). */
import { expect, it } from 'vitest';
import type { PostgresFacts } from '../../../src/core/model/model.ts';
import { describeUnusable, whyUnusable } from '../../../src/core/model/unusable-data.ts';
import { itDecides, stops } from '../decisions.ts';
import * as given from '../observations.ts';

const ZEROED = {
  damagedFiles: 'global/pg_control contains only zeros',
  control: given.unknown('pg_control has a wrong checksum'),
  sql: given.unknown('calculated CRC checksum does not match value stored in file'),
};
const WITHOUT_VERSION: Partial<PostgresFacts> = {
  damagedFiles: 'PG_VERSION is missing',
  dataDirectory: { kind: 'foreign', why: 'it is not empty and has no PG_VERSION' },
};
const stopped = given.stopped('in production', ZEROED);
const primary = given.running(given.primarySql(), ZEROED);
const alone = given.known(given.cluster({ members: [given.member('n1')] }));

itDecides([
  {
    given: 'a stopped member without PG_VERSION, at the start of its daemon',
    observation: given.replica({
      postgres: given.stopped('shut down in recovery', WITHOUT_VERSION),
      memory: given.memory({ lastRole: null }),
    }),
    rule: 'join.unusable-data',
    steps: [],
    because: 'a daemon that exits cannot be asked to reinitialize',
  },
  {
    given: 'unusable data, and no leader',
    observation: given.contender({ postgres: stopped }),
    rule: 'join.unusable-data',
    steps: [],
    because: 'it must not join the leader race',
  },
  {
    given: 'a stopped leader with unusable data, and no other member',
    observation: given.leader({ postgres: stopped, cluster: alone }),
    rule: 'join.unusable-data',
    steps: ['killEverything', 'markStandby', 'resign'],
    because: 'a member that returns later must be able to lead',
  },
  {
    given: 'a running leader with a damaged pg_control',
    observation: given.leader({ postgres: primary }),
    rule: 'join.unusable-data',
    steps: [stops('fast', false)],
    because: 'a clean shutdown sends all WAL to the standbys',
  },
  {
    given: 'the only server, running with a damaged pg_control',
    observation: given.leader({ postgres: primary, cluster: alone }),
    rule: 'lead.wait-for-server',
    steps: [],
    because: 'it may never start again',
  },
  {
    given: 'a primary with a damaged pg_control, while another member leads',
    observation: given.replica({ postgres: primary }),
    rule: 'follow.demote',
    steps: [stops('immediate')],
    because: 'there must be no second primary, not even during a clean shutdown',
  },
  {
    given: "another cluster's data without PG_VERSION",
    observation: given.replica({
      postgres: given.stopped('shut down', {
        ...WITHOUT_VERSION,
        control: given.known(given.control({ systemIdentifier: '1' })),
      }),
    }),
    rule: 'join.other-cluster',
    steps: ['exit'],
    because: 'damage makes them no less foreign',
  },
]);

it('a failed start shows unusable data only if it names damage, and only until the server answers', () => {
  const after = (why: string, postgres = given.stopped('shut down in recovery')): string | null =>
    whyUnusable({ postgres, memory: { failures: [{ kind: 'start', at: 0, why }] } });
  const damaged = `PostgreSQL exited; ${describeUnusable('the directory pg_xact is missing')}`;
  expect(after(damaged)).toBe('the directory pg_xact is missing');
  expect(after(damaged, given.running(given.standbySql()))).toBeNull();
  expect(after('PostgreSQL exited: could not bind IPv4 address')).toBeNull();
});
