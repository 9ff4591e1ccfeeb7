import { mkdirSync, mkdtempSync, rmdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Upgrades, type UpgradesOptions } from '../../src/daemon/upgrades.ts';
import type { PartialObservation } from '../../src/ha/observe/partial-observation.ts';
import { SWITCHED } from '../ctl/maintenance/upgrade/records.ts';

it('reads the journal of an upgrade again after a read has failed', async () => {
  const stateDir = mkdtempSync(join(tmpdir(), 'tenure-'));
  onTestFinished(() => rmSync(stateDir, { recursive: true }));
  const upgrades = new Upgrades({
    config: () => ({ name: 'n9' }),
    postgres: { parts: { places: { stateDir }, clock: { now: () => 0 } } },
    policy: { settings: { tags: {} } },
  } as unknown as UpgradesOptions);
  const seen = {
    cluster: { known: true, value: { upgrade: SWITCHED } },
    postgres: { dataDirectory: { kind: 'absent' }, sql: { known: false } },
  } as PartialObservation;
  mkdirSync(join(stateDir, 'upgrade.json'));
  await expect(upgrades.see(seen)).rejects.toThrow('EISDIR');
  rmdirSync(join(stateDir, 'upgrade.json'));
  expect(await upgrades.see(seen)).toBeNull();
});
