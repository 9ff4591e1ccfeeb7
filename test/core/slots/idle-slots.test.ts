/** Slots that fill the disk without a warning from PostgreSQL. */
import { expect, test } from 'vitest';
import type { SlotFacts, SqlFacts } from '../../../src/core/model/model.ts';
import { idleSlots } from '../../../src/core/slots/idle-slots.ts';
import * as given from '../observations.ts';

const GB = 1024 ** 3;
const view = given.cluster({
  status: { optime: 5 * GB, slots: {}, retainSlots: ['n9'] },
});
const slot = (change: Partial<SlotFacts>): SlotFacts => ({
  name: 'barman',
  type: 'physical',
  active: false,
  restartLsn: GB,
  ...change,
});

test.each<[string, Partial<SlotFacts>, boolean]>([
  ['a client that has gone', {}, true],
  ['a subscriber that has gone', { type: 'logical' }, true],
  ['a client that is there', { active: true }, false],
  ['one that is not far behind', { restartLsn: 4.5 * GB }, false],
  ['one that keeps nothing', { restartLsn: null }, false],
  ['one that was let go', { lost: true }, false],
  ['a member', { name: 'n2' }, false],
  ['a member that is away', { name: 'n9' }, false],
])('of %s', (_whose, change, told) => {
  const slots = [slot(change)];
  const servers: SqlFacts[] = [
    given.primarySql({ currentLsn: 5 * GB, slots }),
    given.standbySql('n1', { replayLsn: 5 * GB, slots }),
  ];
  for (const sql of servers) expect(idleSlots(sql, view)).toHaveLength(told ? 1 : 0);
});
