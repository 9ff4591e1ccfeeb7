/** The npm scripts of earlier releases keep their names. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';

const { scripts } = JSON.parse(
  readFileSync(join(import.meta.dirname, '../../package.json'), 'utf8'),
) as { scripts: Record<string, string> };

/** Written out, because a shallow clone or an unpacked archive does not have these commits. */
const RELEASED = {
  c40c0db: `guards setup build typecheck lint format test test:unit test:containers test:postgres
    test:postgres17 demo drill fresh chaos bench overload sim`,
  '1ed08814': `guards setup build package prepare postinstall docs typecheck lint format test test:all
    test:unit test:install test:upgrade test:containers test:kubernetes test:postgres test:postgres17
    demo drill fresh chaos takeovers bench bench:client bench:routing bench:import overload sim`,
};

it.each(Object.entries(RELEASED))('has every npm script of release %s', (_release, names) => {
  expect(names.split(/\s+/).filter((name) => !Object.hasOwn(scripts, name))).toEqual([]);
});

// `npm run postinstall` succeeds with an empty script. With any command in it, even `true`, npm warns
// at each installation of a script that allowScripts does not cover.
it('has nothing to run at installation', () => {
  expect([scripts.preinstall, scripts.install, scripts.postinstall].filter(Boolean)).toEqual([]);
});
