/** The steps that the lists of several origins have. */
import type { Adopted } from '../../../../machines/daemon/config.ts';
import { PGBOUNCER_ROLE } from '../../../../machines/pgbouncer/config.ts';
import { ensureRole, isStandby, localSql } from '../../../../machines/postgres/sql.ts';
import { type Machine, readPasswords } from '../../../../machines/settings.ts';
import type { Step } from '../../../../procedures/step-list.ts';
import * as ready from '../../readiness.ts';
import { registersRestore, withInitialSettings } from '../backups/first-start.ts';
import { type Host, writeFilesStep } from '../install.ts';

/** The machine as it will be, and all steps of `init`. */
export interface Plan {
  readonly machine: Machine;
  readonly steps: readonly Step[];
}

export function firstFilesStep(host: Host, machine: Machine, adopted?: Adopted): Step {
  return withInitialSettings(writeFilesStep(host, machine, adopted), host.layout);
}

/** Every origin looks for a restore, because a repeated `init` may leave out `--restore-from`. */
export function awaitPostgresStep(host: Host): Step {
  return ready.waitStep(host, 'Wait for etcd and PostgreSQL', registersRestore, ready.postgresRuns);
}

export function poolerSteps(machine: Machine): Step[] {
  const run = async (): Promise<void> => {
    const sql = await localSql(machine);
    if (await isStandby(sql)) return;
    const { pgbouncer: password } = await readPasswords(machine.layout);
    const ensure = (): Promise<void> => ensureRole(sql, PGBOUNCER_ROLE, password);
    // tenure-machine may create the role at the same moment.
    await ensure().catch(ensure);
  };
  const title = `Create the role ${PGBOUNCER_ROLE}, which looks up passwords for PgBouncer`;
  return machine.cluster.pgbouncer ? [{ title, run }] : [];
}

export function connectStep(host: Host, machine: Machine): Step {
  return ready.waitStep(
    host,
    `Connect through port ${machine.ports.primary}`,
    ready.machinesAgree,
    ready.proxyReachesPrimary,
    ready.poolerReachesPrimary,
  );
}
