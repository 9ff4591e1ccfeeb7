/** What a rewind and a clone need of this machine: programs that run, and access to every file. It needs no server. */
import { messageOf } from '../../base/errors.ts';
import { currentUserName } from '../../base/users/account.ts';
import type { CopyFacts } from '../../protocol/diagnostics.ts';
import { failureOf, run } from '../exec/run.ts';
import type { Parts } from '../parts.ts';
import { isOwnReadOnly } from '../provision/inaccessible-files.ts';
import { dataVersion } from '../sql/connect.ts';
import type { FileSearch } from './file-search.ts';

const PROGRAM_MS = 4000;

export async function readCopyFacts(parts: Parts, search: FileSearch): Promise<CopyFacts> {
  const version = await dataVersion(parts.places).catch(() => null);
  const files = version === null ? [] : await search.read();
  const failedPrograms: CopyFacts['failedPrograms'][number][] = [];
  for (const name of ['pg_rewind', 'pg_basebackup'] as const) {
    const error = await whyNotRunning(parts, name, name === 'pg_rewind' ? version : null);
    if (error !== null) failedPrograms.push({ name, error });
  }
  return {
    user: currentUserName(),
    inaccessible: files.filter((file) => !isOwnReadOnly(file)),
    failedPrograms,
  };
}

/** A timeout or a failed fork says nothing about the program. */
async function whyNotRunning(
  { tools, clock }: Parts,
  name: 'pg_rewind' | 'pg_basebackup',
  version: number | null,
): Promise<string | null> {
  try {
    const file = tools.find(name, version);
    const result = await run({ file, args: ['--version'], clock, timeoutMs: PROGRAM_MS });
    const isBusy = result.timedOut || /EAGAIN|ENOMEM/.test(result.notStarted ?? '');
    return result.exitCode === 0 || isBusy ? null : failureOf(result);
  } catch (error) {
    return messageOf(error);
  }
}
