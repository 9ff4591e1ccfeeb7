/** The archive's file. It is created first, because tenurectl gives up root when it reads its configuration. */
import { closeSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { messageOf, orElse } from '../../base/errors.ts';
import { accountOf, isRoot, withPermissionsOf } from '../../base/users/account.ts';
import { CtlError } from '../../procedures/errors.ts';

export interface Output {
  readonly name: string;
  write(content: Buffer): Promise<void>;
  /** Removes the file, if this process still may. */
  discard(): void;
}

/** @throws CtlError */
export function openOutput(file: string): Output {
  if (file === '-') return standardOutput();
  const path = resolve(file);
  const explained = <T>(work: () => T): T => {
    try {
      return work();
    } catch (error) {
      throw new CtlError(`cannot write the report: ${messageOf(error)}; name another file with -o`);
    }
  };
  const descriptor = explained(() => create(path));
  return {
    name: path,
    write: async (content) =>
      explained(() => {
        writeFileSync(descriptor, content);
        closeSync(descriptor);
      }),
    discard: () => orElse(() => rmSync(path), undefined),
  };
}

/** The file belongs to the user who ran sudo, if that user may create it. */
function create(path: string): number {
  const open = (): number => openSync(path, 'wx', 0o600);
  const caller = Number(process.env.SUDO_UID);
  if (!isRoot() || !caller) return open();
  return orElse(() => withPermissionsOf(accountOf(caller), open), null) ?? open();
}

function standardOutput(): Output {
  if (process.stdout.isTTY)
    throw new CtlError(
      'an archive cannot be written to a terminal; redirect it, and give docker exec no -t',
    );
  return {
    name: 'the report',
    write: (content) =>
      new Promise((done, fail) => {
        process.stdout.write(content, (error) => (error ? fail(error) : done()));
      }),
    discard: () => undefined,
  };
}
