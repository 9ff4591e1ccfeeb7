/**
 * Enforces `tenure.client_networks` in a file of pg_hba rules. That format has no negation, so a block at the top rejects
 * every other network. The operator's rules follow unchanged, and so keep their meaning for the admitted clients.
 */
import { realpath } from 'node:fs/promises';
import { modeIfThere, readIfThere, writeAtomically } from '../../base/files.ts';
import { ALL_NETWORKS, subtract } from '../../base/net/networks.ts';

const BEGIN = '# BEGIN tenure.client_networks';
const END = '# END tenure.client_networks';
const BLOCK = new RegExp(`^${BEGIN}\\n[^]*?^${END}\\n`, 'm');

/** `all` does not include physical replication. */
const EVERY_DATABASE = 'all,replication';

/** Empty if every address is admitted. */
export function rejectLines(
  admitted: readonly string[] = ALL_NETWORKS,
  databases: readonly string[] = [EVERY_DATABASE],
): string[] {
  const rules = subtract(ALL_NETWORKS, admitted).flatMap((network) =>
    databases.map((database) => `host ${database} all ${network} reject`),
  );
  if (rules.length === 0) return [];
  return [
    BEGIN,
    '# Rejects every address but these:',
    ...admitted.map((one) => `#   ${one}`),
    ...rules,
    END,
  ];
}

/** The block that `text` has. */
export function rejectLinesIn(text: string): string[] {
  return BLOCK.exec(text)?.[0].trimEnd().split('\n') ?? [];
}

export function withRejectLines(text: string, lines: readonly string[]): string {
  return [...lines, text.replace(BLOCK, '')].join('\n');
}

/** Replaces the block of an existing file, and keeps the rest. @returns whether the file changed */
export async function updateRejectLines(path: string, lines: readonly string[]): Promise<boolean> {
  const before = await readIfThere(path);
  if (before === null) return false;
  const after = withRejectLines(before, lines);
  if (after === before) return false;
  await writeAtomically(await realpath(path), after, (await modeIfThere(path)) ?? 0o600);
  return true;
}
