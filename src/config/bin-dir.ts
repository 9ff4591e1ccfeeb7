/** For commands that run PostgreSQL's programs without a daemon. */

import { resolve } from 'node:path';
import { stringAt, valueAt } from '../base/objects.ts';
import { readVersions, recordedBinDir } from '../postgres/exec/versions.ts';

/** The `postgresql` section of a member's file, with the `bin_dir` that applies since its last major upgrade. */
export function postgresqlInForce(file: unknown): unknown {
  const section = valueAt(file, ['postgresql']);
  const dataDir = stringAt(file, 'postgresql', 'data_dir');
  if (dataDir === '') return section;
  const versions = readVersions(
    stringAt(file, 'tenure', 'state_dir') || `${resolve(dataDir)}.tenure`,
  );
  const binDir = recordedBinDir(versions, stringAt(file, 'postgresql', 'bin_dir'), null);
  return binDir === undefined ? section : { ...(section as object), bin_dir: binDir };
}
