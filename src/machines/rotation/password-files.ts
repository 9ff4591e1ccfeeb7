/** Brings the passwords in this machine's files to a phase of the rotation. Every step can be repeated. */

import type { Layout } from '../layout.ts';
import { PGBOUNCER_ROLE } from '../pgbouncer/config.ts';
import { editInTurn } from '../pgbouncer/ini.ts';
import { hasOtherPoolers } from '../pgbouncer/setting.ts';
import { withPassword } from '../pgbouncer/users.ts';
import { editYaml, PASSWORD_KEYS, type Passwords, readDocument, textAt } from '../settings.ts';
import type { FollowerContext } from './context.ts';
import type { Rotation } from './record.ts';

const SECOND_PASSWORD = 'restapi.second_password';

export async function followPasswords(
  { machine: { layout }, state, log }: Pick<FollowerContext, 'machine' | 'state' | 'log'>,
  phase: Rotation['passwords'],
): Promise<void> {
  const { passwords, received, formerApiPassword } = await state.read();
  if (phase === 'accept') {
    if (passwords) await editYaml(layout.tenure, { [SECOND_PASSWORD]: passwords.api });
    return;
  }
  const second = { [SECOND_PASSWORD]: phase === 'use' ? formerApiPassword : undefined };
  // One write, so that the daemon never reads a file that lacks either API password.
  await editYaml(layout.tenure, { ...second, ...(passwords && (await edits(layout, passwords))) });
  if (passwords === undefined) return;
  await editYaml(layout.passwords, passwords);
  await editInTurn(layout.pgbouncerUsers, (text) =>
    withPassword(text, PGBOUNCER_ROLE, passwords.pgbouncer),
  );
  await state.update({ used: received, passwords: undefined });
  if (formerApiPassword !== undefined) log('changed to the new passwords');
}

/** The new values for those password keys that main.yml has. */
async function edits(layout: Layout, passwords: Passwords): Promise<Record<string, string>> {
  const config: unknown = (await readDocument(layout.tenure))?.toJS();
  const keys = [...Object.entries(PASSWORD_KEYS), ['api', 'ctl.authentication.password'] as const];
  return Object.fromEntries(
    keys.flatMap(([name, key]) => {
      if (name === 'pgbouncer' && hasOtherPoolers(config)) return [];
      const password = passwords[name as keyof Passwords];
      return password === undefined || textAt(config, key) === undefined ? [] : [[key, password]];
    }),
  );
}
