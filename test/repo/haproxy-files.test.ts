import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { HAPROXY_FILES } from '../../scripts/build/haproxy-files.ts';

it.each(Object.entries(HAPROXY_FILES))('%s is what npm run docs writes', (name, text) => {
  expect(readFileSync(join(import.meta.dirname, '../..', name), 'utf8')).toBe(text());
});
