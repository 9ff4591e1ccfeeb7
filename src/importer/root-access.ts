/** Keeps the source of an import readable once the command has left root. */
import type { Account } from '../base/users/account.ts';
import { keepFiles } from '../base/users/kept-files.ts';
import { controlOf } from '../base/users/path-control.ts';
import { TLS_FILE_OPTIONS } from '../postgres/sql/client-files.ts';
import type { ImportRequest } from './request.ts';
import { parseSourceUrl } from './source-url.ts';

export async function keepSource(
  { method, source, cleanup }: ImportRequest,
  account: Account,
): Promise<void> {
  if (source === '') return;
  if (method !== 'sqlite') {
    const { user } = parseSourceUrl(source, process.env);
    return keepFiles(
      TLS_FILE_OPTIONS.map((option) => user[option]),
      account,
    );
  }
  // SQLite opens its WAL by name, so root can open only a path that the account cannot change.
  if (!cleanup && !controlOf(source).uids.includes(account.uid))
    (await import('./sqlite/file.ts')).openInAdvance(source);
}
