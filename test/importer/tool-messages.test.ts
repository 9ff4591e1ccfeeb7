import { expect, it } from 'vitest';
import { ToolMessages } from '../../src/importer/tool-messages.ts';

it('reports warnings and errors with their details, but no failed statement', () => {
  const warnings: string[] = [];
  const messages = new ToolMessages(
    (text) => warnings.push(text),
    (error) => error.startsWith('role'),
  );
  for (const line of [
    'pg_dump: warning: there are circular foreign-key constraints on this table:',
    'pg_dump: detail: t',
    'pg_restore: creating TABLE "public.t"',
    'pg_restore: WARNING:  precision reduced',
    'pg_restore: error: could not execute query: ERROR:  role "a" does not exist',
    'Command was: GRANT ALL ON t TO a;',
    'pg_restore: from TOC entry 7; 0 0 USER MAPPING far postgres',
    'pg_restore: error: could not execute query: ERROR:  invalid option "x"',
    "LINE 2: password 'hunter2'",
    '        ^',
    'HINT:  There are no valid options.',
    'Command was: CREATE USER MAPPING OPTIONS (',
    "    password 'hunter2');",
    'pg_restore: warning: errors ignored on restore: 2',
  ])
    messages.add(line);
  messages.flush();
  expect(warnings).toEqual([
    'there are circular foreign-key constraints on this table: detail: t',
    'precision reduced',
  ]);
  expect(messages.failure()).toBe(
    'USER MAPPING far: invalid option "x" HINT:  There are no valid options.',
  );
  expect(messages).toMatchObject({ completed: true, toleratedCount: 1 });
});
