import { expect, it } from 'vitest';
import { TemporarySettings } from '../../../src/postgres/conf/temporary.ts';

const SETTING = "wal_keep_size = '2097151MB'\n";
const LEFT_BEHIND = `port = '5432'\n\n# Until the disk has room again\n${SETTING}`;

it('a restarted daemon keeps unarchived WAL until it has checked the backlog', () => {
  const temporary = new TemporarySettings();
  temporary.resumeFrom(LEFT_BEHIND);
  expect(temporary.parameters('standby')).toEqual({ wal_keep_size: '2097151MB' });
  temporary.set('keepsWal', false);
  temporary.resumeFrom(LEFT_BEHIND);
  expect(temporary.parameters('standby')).toEqual({});
  expect(temporary.version).toBeGreaterThan(temporary.applied);
});

it("does not take the operator's wal_keep_size for its own", () => {
  const temporary = new TemporarySettings();
  temporary.resumeFrom(SETTING);
  expect(temporary.parameters('standby')).toEqual({});
});
