/** The statements that create roles must not leak passwords into logs. */
import { expect, test } from 'vitest';
import { createRoles, setSuperuser } from '../../../src/postgres/sql/roles.ts';
import type { Session } from '../../../src/postgres/sql/session.ts';

const user = { username: 'u', password: 'secret' };
const other = { username: 'postgres' };

test.each([
  ['the superuser', setSuperuser],
  ['the others', createRoles],
])(
  'before a password of %s is said, nothing writes statements down any more',
  async (_whose, work) => {
    const said: string[] = [];
    const session = { query: async (text: string) => said.push(text) && [] } as unknown as Session;
    await work(session, { superuser: work === setSuperuser ? user : other, replication: user });
    const quiet = said.slice(
      0,
      said.findIndex((text) => text.includes('secret')),
    );
    for (const setting of ['log_statement', 'log_min_duration_statement', 'pgaudit.log'])
      expect(quiet.some((text) => text.startsWith(`SET ${setting} TO`))).toBe(true);
  },
);
