/** Compares a joining machine with what the cluster has reported as its needs. */
import { constants, existsSync } from 'node:fs';
import { clock } from '../../../base/clock.ts';
import { isContainerMachine } from '../../../base/container.ts';
import { messageOf } from '../../../base/errors.ts';
import { mayAccess } from '../../../base/users/account.ts';
import { shell } from '../../../health/remedies.ts';
import { dataDirOf } from '../../../machines/daemon/config.ts';
import type { Offer } from '../../../machines/protocol.ts';
import type { Machine } from '../../../machines/settings.ts';
import { isEmpty, nearestExisting } from '../../../machines/system/folders.ts';
import { requirementProblems } from '../../../postgres/requirements/check.ts';
import { collationDifferences } from '../../../postgres/requirements/installed-collations.ts';
import { missingFiles } from '../../../postgres/requirements/named-files.ts';
import { describeMissing } from '../../../protocol/inventory.ts';
import { pathsToSetAside } from '../leave/former-data.ts';
import { volumeProblems } from './container/checks.ts';
import { spaceProblems } from './disk-space.ts';
import type { Host } from './install.ts';

/** The machine as the checks of programs and ports must see it. */
export function withPresentBackup(machine: Machine, { needs }: Offer): Machine {
  if (needs === undefined) return machine;
  return {
    ...machine,
    cluster: { ...machine.cluster, backup_repository: needs.backup?.repository },
    ports: { ...machine.ports, backup: needs.backup?.port ?? machine.ports.backup },
  };
}

/** @param isAllowed the operator has given --allow-collation-mismatch */
export async function collationProblems(
  { bin_dir: binDir, name }: Machine,
  { needs, postgresVersion: version }: Offer,
  { terminal }: Pick<Host, 'terminal'>,
  isAllowed: boolean,
): Promise<string[]> {
  if (needs === undefined || binDir === undefined) return [];
  const differences = await collationDifferences(needs.collations, {
    binDir,
    version,
    clock,
  }).catch((error: unknown) => [`its collation versions cannot be read: ${messageOf(error)}`]);
  if (differences.length === 0) return [];
  const fact = `this machine may sort text differently than the indexes expect (${differences.join('; ')})`;
  if (!isAllowed)
    return [
      `${fact}; use the cluster's operating system, or follow docs/guide/operating-system.md and add --allow-collation-mismatch`,
    ];
  terminal.warn(
    `Warning: ${fact}. ${name} gets no reads, and leads only as the last choice or on request.`,
  );
  return [];
}

export async function needProblems(
  machine: Machine,
  { needs, databaseBytes, postgresVersion: version }: Offer,
  { owner, terminal }: Pick<Host, 'owner' | 'terminal'>,
): Promise<string[]> {
  const problems = await spaceProblems(dataDirOf(machine), databaseBytes, needs?.tablespaces);
  if (needs === undefined) return problems;
  const { unknown } = needs.postgres;
  if (unknown.length > 0)
    terminal.warn(
      `Warning: extensions and locales were not checked for ${unknown[0]}${unknown.length > 1 ? ` and ${unknown.length - 1} more` : ''}.`,
    );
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
  problems.push(...(await missingFiles(needs, machine.bin_dir, owner.name)).map(describeMissing));
  const { 'log.dir': logs, 'watchdog.device': watchdog } = needs.writable;
  if (logs !== undefined && !mayAccess(nearestExisting(logs)))
    problems.push(`log.dir needs a directory: ${shell('install', '-d', '-o', owner.name, logs)}`);
  if (watchdog !== undefined && !mayAccess(watchdog, constants.W_OK))
    problems.push(
      `watchdog.mode is required, but ${owner.name} cannot write to ${watchdog}; allow that for every boot, as with a rule of udev`,
    );
  const { repository = '', files } = needs.backup ?? {};
  if (files !== undefined && !(mayAccess(repository) && files.every((one) => existsSync(one))))
    problems.push(
      `the cluster's backup repository is not mounted at ${repository}, or ${owner.name} cannot write to it`,
    );
  return problems;
}
