/** The command line of pgbench for a lab's server. */
import { join } from 'node:path';
import { ACCOUNTS, binDir } from '../../test/support/lab/index.ts';

export const PGBENCH_ENV = { PGPASSWORD: ACCOUNTS.superuser.password };

export const pgbench = (host: string, port: number, options: string): string[] => [
  join(binDir(), 'pgbench'),
  ...`${options} -h ${host} -p ${port} -U ${ACCOUNTS.superuser.username}`.split(' '),
  'postgres',
];
