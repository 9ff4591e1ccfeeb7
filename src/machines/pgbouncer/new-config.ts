import { type Machine, serverTrust } from '../settings.ts';
import { findProgram, output } from '../system/programs.ts';
import { pgbouncerConfig } from './config.ts';

/** Empty: PgBouncer is missing, or cannot run, as during its installation. */
export async function installedVersion(): Promise<string> {
  const program = findProgram('pgbouncer');
  return program === null ? '' : await output(program, '--version').catch(() => '');
}

/** The first pgbouncer.ini of a machine, for the PgBouncer that is installed there. */
export async function newPgBouncerConfig(machine: Machine): Promise<string> {
  return pgbouncerConfig(
    machine,
    await installedVersion(),
    serverTrust(machine, machine.ports.primary).sslrootcert ?? null,
  );
}
