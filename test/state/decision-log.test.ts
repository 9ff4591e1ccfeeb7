import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { DecisionLogFile } from '../../src/state/decision-log.ts';
import type { DecisionEntry } from '../../src/state/state.ts';

it('warns once while the file cannot be written, and again when the problem returns', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'tenure-decisions-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, 'journal.jsonl');
  const warnings: string[] = [];
  const log = new DecisionLogFile(folder, (text) => warnings.push(text));
  // An entry is serialized when its turn comes, so `before` runs after all earlier writes.
  const append = (before = () => {}) =>
    log.append({ toJSON: () => before() ?? 'entry' } as unknown as DecisionEntry);

  mkdirSync(path);
  for (let count = 0; count < 3; count += 1) append();
  append(() => rmSync(path, { recursive: true }));
  await expect.poll(() => readFileSync(path, 'utf8'), { timeout: 10_000 }).toBe('"entry"\n');
  expect(warnings).toHaveLength(1);

  rmSync(path);
  mkdirSync(path);
  append();
  await expect.poll(() => warnings, { timeout: 10_000 }).toHaveLength(2);
});
