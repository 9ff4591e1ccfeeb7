/** The plan of a switchover names the settings that the new primary would not have. */
import { expect, it } from 'vitest';
import { switchoverWarnings } from '../../src/ctl/switchover-warnings.ts';
import type { Diagnostics } from '../../src/protocol/diagnostics.ts';
import { diagnostics, known, setting } from './doctor/facts.ts';
import { Scene } from './scene.ts';

const INVENTORY = { missing: [], unknown: [], unlogged: { count: 0, names: [] } };
const SERIALIZABLE = known({
  default_transaction_isolation: setting('serializable', { alterSystem: true }),
});

/** n1 leads, and has a setting from ALTER SYSTEM. */
async function warnings(ofN2: Partial<Diagnostics> | Error): Promise<readonly string[]> {
  const scene = await Scene.of();
  for (const name of ['n1', 'n2'])
    await scene.change(`members/${name}`, { tenure: { version: '1', missing: [] } });
  scene.reply = (name, request) => {
    if (request === 'GET api/db/inventory') return { text: JSON.stringify(INVENTORY) };
    const own = name === 'n1' ? { settings: SERIALIZABLE } : ofN2;
    if (own instanceof Error) return own;
    const usual = { scope: 'bench', settings: known({}), unreportedSettings: [] };
    return { text: JSON.stringify({ ...diagnostics(name), ...usual, ...own }) };
  };
  const { session } = scene;
  return (await switchoverWarnings(session, await session.store.read(), 'n2')).lines;
}

it.each<[string, Partial<Diagnostics> | Error, string[]]>([
  [
    'lacks it',
    {},
    ["Warning: default_transaction_isolation is at its default on n2 and 'serializable' on n1."],
  ],
  ['has it too', { settings: SERIALIZABLE }, []],
  [
    'does not answer',
    new Error('refused'),
    ['Warning: the settings of n2 were not compared (its daemon cannot be reached: refused).'],
  ],
])('if the candidate %s', async (_what, ofN2, lines) => {
  expect(await warnings(ofN2)).toEqual(lines);
});
