/** For tests whose scenario is a script that needs the network namespaces of `Machines`. */
import { join } from 'node:path';
import { CHECKOUT } from './index.ts';
import { run } from './run.ts';

/** Returns the command's output. */
export function inNamespaces(command: readonly string[], deadlineMs = 170_000): Promise<string> {
  const enter = join(CHECKOUT, 'scripts/chaos/enter.sh');
  return run(['sh', enter, ...command], { cwd: CHECKOUT, deadlineMs });
}

export async function canCreateNamespaces(): Promise<boolean> {
  return (await inNamespaces(['printenv', 'TENURE_CHAOS_NETWORK'])).trim() === 'namespaces';
}
