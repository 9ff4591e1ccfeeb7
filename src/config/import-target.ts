/** What `tenurectl import` takes from the `postgresql` section, which may be incomplete or absent. */
import * as z from 'zod';
import type { Credentials } from '../postgres/options.ts';
import { ConfigError } from './errors.ts';
import { parseTolerantly } from './input/tolerance.ts';
import { authenticationSchema } from './schema/postgresql.ts';
import { optionalText } from './schema/values.ts';

const schema = z.object({
  postgresql: z.object({
    authentication: authenticationSchema.pick({ superuser: true }).prefault({}),
    bin_dir: optionalText(),
  }),
});

/** @throws ConfigError */
export function importTarget(postgresql: unknown): { superuser: Credentials; binDir: string } {
  const { data, faults } = parseTolerantly(schema, { postgresql: postgresql ?? {} });
  if (data === null || faults.length > 0) throw new ConfigError('configuration', faults);
  const { authentication, bin_dir: binDir = '' } = data.postgresql;
  return { superuser: authentication.superuser as Credentials, binDir };
}
