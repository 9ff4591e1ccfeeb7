import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';

const read = (path: string): string =>
  readFileSync(join(import.meta.dirname, '../..', path), 'utf8');

it.each(['inventory.yml', 'cluster.yml'])('the manual shows the %s that is tested', (name) => {
  expect(read('docs/guide/automation.md')).toContain(
    `yaml\n${read(`deploy/ansible/${name}`)}\`\`\``,
  );
});
