/** An archive that hangs, as one on the machine of the leader that has just died. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import {
  caughtUp,
  granted,
  never,
  noProgress,
  PostgresLab,
  primary,
  settings,
  streaming,
} from '../lab.ts';

const lab = new PostgresLab();
afterAll(async () => await lab.close());

test('a restore_command that never ends costs one promotion, not the cluster', async () => {
  const [answers, command] = [join(lab.folder, 'answers'), join(lab.folder, 'get')];
  writeFileSync(answers, '');
  writeFileSync(command, `#!/bin/sh\n[ ! -e ${answers} ] || exit 1\nsleep 600\n`, { mode: 0o755 });
  const a = await primary(lab, 'a');
  const b = await lab.node('b');
  await b.postgres.configure(settings({ recoveryConf: { restore_command: command } }));
  await b.postgres.clone(a.upstream, noProgress, never);
  await b.postgres.start('standby', a.upstream, 20_000, noProgress, never);
  await streaming(b);
  await caughtUp(b, a);
  rmSync(answers);
  await a.postgres.stop('immediate', { becomeStandby: true, timeoutMs: 20_000 });
  await expect(b.postgres.promote(2, 3000, granted)).rejects.toThrow('restore_command hangs');
  const { postmaster, standbySignal } = await b.postgres.observe({ searchWalEnd: false });
  expect({ postmaster, standbySignal }).toEqual({
    ...{ postmaster: { kind: 'none' }, standbySignal: true },
  });
  await b.postgres.start('standby', null, 20_000, noProgress, never);
  expect(await b.postgres.promote(2, 20_000, granted)).toBe(2);
});
