/** The correction of a key's mode, and the memory of its exposure. */
import { chmodSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { layoutOf } from '../../../src/machines/layout.ts';
import { SecretModes } from '../../../src/machines/system/secret-modes.ts';

function exposedKey() {
  const layout = layoutOf(mkdtempSync(join(tmpdir(), 'tenure-modes-')));
  onTestFinished(() => rmSync(layout.root, { recursive: true }));
  chmodSync(layout.root, 0o755);
  for (const file of [layout.caKey, layout.migrations])
    mkdirSync(dirname(file), { recursive: true });
  writeFileSync(layout.caKey, 'test-only');
  chmodSync(layout.caKey, 0o644);
  /** Each call is a new start of tenure-machine. */
  const exposed = async () => {
    const modes = new SecretModes(layout, () => undefined);
    await modes.correct();
    return modes.exposed;
  };
  return { layout, exposed };
}

it('still reports a corrected key after a restart', async () => {
  const { layout, exposed } = exposedKey();
  const first = await exposed();
  expect(first).toEqual([{ path: layout.caKey, closedAt: expect.any(String) }]);
  expect(statSync(layout.caKey).mode & 0o777).toBe(0o600);
  expect(await exposed()).toEqual(first);
});

it('reports it no longer after a day', async () => {
  const { layout, exposed } = exposedKey();
  await exposed();
  const closedAt = new Date(Date.now() - 86_500_000).toISOString();
  writeFileSync(layout.exposedSecrets, JSON.stringify({ [layout.caKey]: closedAt }));
  expect(await exposed()).toEqual([]);
});
