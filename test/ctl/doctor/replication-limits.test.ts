/** WAL senders and replication slots are counted for the primary n1, and for n2 as its successor. */
import { expect, it } from 'vitest';
import { examine } from '../../../src/health/examine.ts';
import { factsWith } from './facts.ts';

interface Use {
  readonly senders?: string[];
  readonly active?: string[];
  readonly inactive?: string[];
}

function server({ senders = [], active = [], inactive = [] }: Use) {
  const slots = [...active, ...inactive].map((name) => ({
    ...({ name, type: 'physical', retainedBytes: 0, lost: false } as const),
    active: active.includes(name),
  }));
  return { slots, replicationLimits: { maxSenders: 5, maxSlots: 6, senders } };
}

const SENDERS = 'connections.wal-senders';
const SLOTS = 'slots.near-limit';

it.each<[string, Use, Use, string[]]>([
  ['enough room', { senders: ['n2', 'a', 'b'], active: ['n2', 'a', 'b', 'c'] }, {}, []],
  ['no room for a clone', { senders: ['n2', 'a', 'b', 'c'] }, {}, [`warning ${SENDERS} n1`]],
  ['a member that does not stream', { senders: ['a', 'b', 'c', 'd'] }, {}, [`error ${SENDERS} n1`]],
  [
    'a consumer that may return',
    { senders: ['a', 'b'], inactive: ['barman'] },
    {},
    [`warning ${SENDERS} n1`],
  ],
  [
    "a candidate's own consumer",
    { senders: ['a', 'b'] },
    { senders: ['c'] },
    [`warning ${SENDERS} n2`],
  ],
  ['one spare slot', { active: ['n2', 'a', 'b', 'c', 'd'] }, {}, [`warning ${SLOTS} n1`]],
  [
    "a candidate's own slots",
    { active: ['a', 'b', 'c'] },
    { active: ['a', 'd', 'e'] },
    [`error ${SLOTS} n2`],
  ],
])('%s', (_what, primary, standby, expected) => {
  const changes = { primary: { server: server(primary) }, standby: { server: server(standby) } };
  const { findings } = examine(factsWith(changes));
  expect(findings.map(({ severity, id, member }) => `${severity} ${id} ${member}`)).toEqual(
    expected,
  );
});
