/** Asks the PostgreSQL installed on this machine about parameters, for `--validate-config` and `edit-config`. */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { RealClock } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { temporaryFolder } from '../base/files.ts';
import { valueAt } from '../base/objects.ts';
import {
  type Parameter,
  parameterProblem,
  parameterWarning,
} from '../config/unusable-parameters.ts';
import { isControlled } from '../postgres/conf/commandline.ts';
import { settingLine } from '../postgres/conf/conftext.ts';
import { findRejectedSettings } from '../postgres/conf/invalid-settings.ts';
import { Tools } from '../postgres/exec/tools.ts';

/**
 * One warning for each parameter that PostgreSQL rejects. The dry runs use a temporary folder, never the data directory.
 * @param postgresql the section of the local file that says where the programs are, if there is one
 */
export async function rejectedParameters(
  parameters: readonly Parameter[],
  postgresql: unknown,
): Promise<readonly string[]> {
  const asked = parameters.filter(
    ({ name, value }) =>
      !isControlled(name.toLowerCase()) && parameterProblem(name, value) === null,
  );
  if (asked.length === 0) return [];
  try {
    const postgres = await findPostgres(postgresql);
    const warnings: string[] = [];
    // Two sections may give one parameter different values.
    for (const section of new Set(asked.map((one) => one.section)))
      warnings.push(
        ...(await dryRun(
          postgres,
          asked.filter((one) => one.section === section),
        )),
      );
    return warnings;
  } catch (error) {
    return [`PostgreSQL parameters were not checked: ${messageOf(error)}`];
  }
}

async function findPostgres(section: unknown): Promise<string> {
  const text = (...path: string[]): string => {
    const value = valueAt(section, path);
    return typeof value === 'string' ? value : '';
  };
  const version = await readFile(join(text('data_dir'), 'PG_VERSION'), 'utf8').catch(() => '');
  const tools = new Tools(text('bin_dir'), {
    postgres: text('bin_name', 'postgres') || 'postgres',
  });
  return tools.find('postgres', Number(version) || null);
}

async function dryRun(postgres: string, parameters: readonly Parameter[]): Promise<string[]> {
  await using dataDir = await temporaryFolder('tenure-check-');
  const rejected = await findRejectedSettings(
    {
      clock: new RealClock(),
      postgres,
      dataDir: dataDir.path,
      path: join(dataDir.path, 'postgresql.conf'),
    },
    (left) =>
      parameters
        .filter(({ name }) => !left.has(name.toLowerCase()))
        .map(({ name, value }) => `${settingLine(name, value)}\n`)
        .join(''),
    new Set(parameters.map(({ name }) => name.toLowerCase())),
  );
  return parameters.flatMap((parameter) => {
    const why = rejected.get(parameter.name.toLowerCase());
    return why === undefined
      ? []
      : [parameterWarning(parameter, `${why} (checked with ${postgres})`)];
  });
}
