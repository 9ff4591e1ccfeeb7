/** Finds the machine to which a configuration file of `tenurectl` belongs. */
import { resolve } from 'node:path';
import { layoutOf } from './layout.ts';
import { findMachine, type Machine } from './settings.ts';

/** Null: neither `init` nor `join` wrote the file. */
export async function machineWithFile(configFile: string): Promise<Machine | null> {
  const layout = layoutOf(resolve(configFile, '../../..'));
  const ours = [layout.tenure, layout.machine].includes(resolve(configFile));
  return ours ? await findMachine(layout) : null;
}
