/** Asks the PostgreSQL installed on this machine about parameters, for `--validate-config` and `edit-config`. */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { RealClock } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { temporaryFolder } from '../base/files.ts';
import { stringAt } from '../base/objects.ts';
import {
  type Parameter,
  parameterProblem,
  parameterWarning,
} from '../config/unusable-parameters.ts';
import { isControlled } from '../postgres/conf/commandline.ts';
import { rejectedAmong } from '../postgres/conf/invalid-settings.ts';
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
  const version = await readFile(join(stringAt(section, 'data_dir'), 'PG_VERSION'), 'utf8').catch(
    () => '',
  );
  const tools = new Tools(stringAt(section, 'bin_dir'), {
    postgres: stringAt(section, 'bin_name', 'postgres') || 'postgres',
  });
  return tools.find('postgres', Number(version) || null);
}

async function dryRun(postgres: string, parameters: readonly Parameter[]): Promise<string[]> {
  await using dataDir = await temporaryFolder('tenure-check-');
  const rejected = await rejectedAmong(parameters, new RealClock(), postgres, dataDir.path);
  return parameters.flatMap((parameter) => {
    const why = rejected.get(parameter.name.toLowerCase());
    return why === undefined
      ? []
      : [parameterWarning(parameter, `${why} (checked with ${postgres})`)];
  });
}
