/** Compares a joining machine with what the cluster has reported as its needs. */
import { constants, existsSync } from 'node:fs';
import { clock } from '../../../base/clock.ts';
import { isContainerMachine } from '../../../base/container.ts';
import { mayAccess } from '../../../base/users/account.ts';
import { shell } from '../../../health/remedies.ts';
import { dataDirOf } from '../../../machines/daemon/config.ts';
import type { Offer } from '../../../machines/protocol.ts';
import type { Machine } from '../../../machines/settings.ts';
import { isEmpty, nearestExisting } from '../../../machines/system/folders.ts';
import { findProgram } from '../../../machines/system/programs.ts';
import { requirementProblems } from '../../../postgres/requirements/check.ts';
import { pathsToSetAside } from '../leave/former-data.ts';
import { volumeProblems } from './container/checks.ts';
import { spaceProblems } from './disk-space.ts';
import type { Host } from './install.ts';

/** A command may begin with one of these, which are no programs. */
const SHELL_WORD =
  /^(case|cd|command|eval|exec|exit|export|for|if|set|source|trap|ulimit|umask|unset|until|while)$/;

/** The machine as the checks of programs and ports must see it. An earlier release reports no needs. */
export function withPresentBackup(machine: Machine, { needs }: Offer): Machine {
  if (needs === undefined) return machine;
  return {
    ...machine,
    cluster: { ...machine.cluster, backup_repository: needs.backup?.repository },
    ports: { ...machine.ports, backup: needs.backup?.port ?? machine.ports.backup },
  };
}

export async function needProblems(
  machine: Machine,
  { needs, databaseBytes, postgresVersion: version }: Offer,
  { owner, terminal }: Pick<Host, 'owner' | 'terminal'>,
): Promise<string[]> {
  const problems = await spaceProblems(dataDirOf(machine), databaseBytes, needs?.tablespaces);
  const unknown = needs?.postgres.unknown ?? ['this cluster, which runs an older Tenure'];
  if (unknown.length > 0)
    terminal.warn(
      `Warning: extensions and locales were not checked for ${unknown[0]}${unknown.length > 1 ? ` and ${unknown.length - 1} more` : ''}.`,
    );
  if (needs === undefined) return problems;
  problems.push(
    ...(await requirementProblems(needs.postgres, { binDir: machine.bin_dir, version, clock })),
  );
  const vacated = await pathsToSetAside(machine);
  for (const { name, path } of needs.tablespaces) {
    const [unmounted] = isContainerMachine() ? volumeProblems([path]) : [];
    if (unmounted !== undefined) problems.push(`the tablespace ${name} in ${unmounted}`);
    else if (!mayAccess(nearestExisting(path)))
      problems.push(
        `the tablespace ${name} needs a directory: ${shell('install', '-d', '-o', owner.name, '-m', '700', path)}`,
      );
    else if (!isEmpty(path) && !vacated.includes(path))
      problems.push(`${path} must be empty for the tablespace ${name}; move its content away`);
  }
  const isInstalled = (program: string): boolean =>
    program.startsWith('/')
      ? mayAccess(program, constants.X_OK)
      : SHELL_WORD.test(program) ||
        findProgram(program, `${process.env.PATH}:${machine.bin_dir}`) !== null;
  for (const [setting, program] of Object.entries(needs.programs))
    if (!isInstalled(program)) problems.push(`${program}, which ${setting} runs, is not installed`);
  for (const [setting, path] of Object.entries(needs.files))
    if (!mayAccess(path, constants.R_OK))
      problems.push(`${owner.name} cannot read ${path} (${setting}); copy it from another machine`);
  const { repository = '', files } = needs.backup ?? {};
  if (files !== undefined && !(mayAccess(repository) && files.every((one) => existsSync(one))))
    problems.push(
      `the cluster's backup repository is not mounted at ${repository}, or ${owner.name} cannot write to it`,
    );
  return problems;
}
