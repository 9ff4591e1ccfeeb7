/** The files that `npm run release` has built, and what the tests of its packages share. */
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { CHECKOUT, SteadyWriter, waitFor } from '../../support/lab/index.ts';
import { eventually, expectNoLostRow, primaryBehind } from '../containers/cluster-checks.ts';
import type { Machine } from '../containers/machines.ts';
import { loginAt } from '../containers/tutorial.ts';

export const RELEASE = join(CHECKOUT, 'dist/release');

export function released(glob: string): string {
  const [file, ...others] = globSync(glob, { cwd: RELEASE });
  if (file === undefined || others.length > 0) throw new Error(`${RELEASE} has no single ${glob}`);
  return join(RELEASE, file);
}

export async function expectCodeCaches(machine: Machine, arch: string): Promise<void> {
  const found = await machine.run(
    "find /usr/lib/tenure/dist -name '*.compiled*' -user root -perm 644 -size +1M -printf '%f\\n' | sort",
  );
  expect(found.split('\n')).toEqual(
    ['agent', 'cli', 'machine'].map((program) => `${program}.cjs.${arch}.compiled`),
  );
}

/** Under a writer. The former primary must return as a standby. */
export async function expectSwitchover(from: Machine, to: Machine): Promise<void> {
  const streams = ({ name }: Machine) =>
    eventually(to, 'sudo tenurectl list', new RegExp(`${name} .*Quorum Standby.*streaming`));
  await streams(to);
  const writer = await SteadyWriter.start({ ...(await loginAt(to)), everyMs: 50 });
  try {
    await writer.acknowledges(20);
    await from.run(`sudo tenurectl switchover --force --candidate ${to.name}`);
    const leads = async () => (await primaryBehind(from)) === to.address;
    await waitFor(`${to.name} behind port 5000`, 60_000, leads, 500);
    await streams(from);
    await expectNoLostRow(to, writer);
  } finally {
    await writer.stop();
  }
}
