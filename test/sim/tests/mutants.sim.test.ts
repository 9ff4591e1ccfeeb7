/**
 * The simulator must notice each deliberate bug. This runs those that are caught soon, or the share of them in
 * TENURE_MUTANT_SHARE, and the ones that TENURE_SIM_VARIANTS lists with commas. `all` lists every one.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, describe, expect, it } from 'vitest';
import { ROOT } from '../../mutants/patch.ts';
import { shareOf } from '../../mutants/share.ts';
import { catalogue } from '../../mutants/simulator/catalogue.ts';

/** Every process loads the same hundreds of files but one or two: only the first ones compile them. */
const compiled = mkdtempSync(join(tmpdir(), 'tenure-compiled-'));
afterAll(() => rmSync(compiled, { recursive: true, force: true }));

const named = (process.env.TENURE_SIM_VARIANTS ?? '').split(',');
const isNamed = (name: string) => named.includes(name) || named.includes('all');
const quick = shareOf(
  catalogue.filter(({ slow }) => !slow),
  process.env.TENURE_MUTANT_SHARE,
);

describe.concurrent('broken agents', { timeout: 600_000 }, () => {
  it.each(catalogue.filter((one) => quick.includes(one) || isNamed(one.name)))(
    '$name is noticed within $within schedules: $what',
    async ({ name }) => {
      const { exitCode, stdout, stderr } = await execa(
        'nice',
        ['-n', '10', process.execPath, 'scripts/sim/main.ts', '--variant', name],
        { cwd: ROOT, reject: false, env: { NODE_COMPILE_CACHE: compiled } },
      );
      expect(`${exitCode} ${stdout} ${stderr}`).toMatch(/^0 .*"kind":/);
    },
  );
});
