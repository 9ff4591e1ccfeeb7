/** Every mutant still applies. `npm run guards` and test/sim/tests/mutants.sim.test.ts show that each is detected. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { patch, ROOT, readSources } from './patch.ts';
import { catalogue } from './simulator/catalogue.ts';
import { mutants } from './tests/catalogue.ts';

const sources = readSources();

describe('the patcher', () => {
  const files = new Map([
    ['a.ts', 'stop(\n  server,\n  mode,\n);\nwait();'],
    ['b.ts', 'wait();'],
  ]);

  it('finds a snippet that was reformatted', () => {
    const edit = { find: 'stop(server, mode);', replace: '$&' };
    expect([...patch([edit], files)]).toEqual([['a.ts', '$&\nwait();']]);
  });

  it('needs a path for a snippet that two files have', () => {
    const edit = { find: 'wait();', replace: '' };
    expect(() => patch([edit], files)).toThrow('found in a.ts, b.ts');
    expect([...patch([{ ...edit, file: 'b.ts' }], files)]).toEqual([['b.ts', '']]);
  });

  it('refuses a snippet that is gone', () => {
    expect(() => patch([{ find: 'start()', replace: '' }], files)).toThrow('found in no file');
  });
});

describe('mutants for the tests', () => {
  it.each(mutants)('$id applies, and its test exists', (mutant) => {
    expect(patch([mutant], sources).size).toBe(1);
    expect(readFileSync(join(ROOT, mutant.test), 'utf8')).toContain(mutant.name);
  });
});

describe('mutants for the simulator', () => {
  it('have distinct names', () => {
    expect(new Set(catalogue.map(({ name }) => name)).size).toBe(catalogue.length);
  });

  it.each(catalogue)('$name applies', ({ edits }) => {
    expect(patch(edits, sources).size).toBeGreaterThan(0);
  });
});
