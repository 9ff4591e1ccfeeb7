/** The judge of the catalogue of incidents notices each broken rule. */
import { expect, it } from 'vitest';
import type { Fault } from '../../scripts/incidents/catalogue.ts';
import { holdHandlers } from '../../scripts/incidents/hold.ts';
import { judge, type Observed } from '../../scripts/incidents/judge.ts';
import type { Scene } from '../../scripts/incidents/scene.ts';
import { controlUnits } from '../../scripts/incidents/shell.ts';
import type { TestMachine } from '../machines/site.ts';

type Told = Observed['messages'][number];

const FAULT: Fault = { names: ['standby'], cause: /is full/, endedBy: 'hand' };
const OPEN: Told = {
  ...{ id: 'a', at: '', event: 'finding', state: 'open', severity: 'error', afterMs: 20_000 },
  ...{ title: 'The disk of db2 is full.', details: [], writes: 'work', copies: 2 },
};
const CLEARED: Told = { ...OPEN, state: 'cleared' };
const SOUND: Observed = {
  ...{ messages: [OPEN, CLEARED], names: ['db2'] },
  ...{ couldWrite: true, primary: 'db1', untold: [] },
};

const first = (more: Partial<Told>) => ({ messages: [{ ...OPEN, ...more }, CLEARED] });
const lastResort = (text: string, member: string) =>
  first({ details: ['Remedy: Start it.', `Remedy: ${text}`, `  $ tenurectl reinit ${member}`] });

it.each<Partial<Observed>>([{}, lastResort('Only if it is damaged', 'db2')])('accepts %j', (more) =>
  expect(judge(FAULT, { ...SOUND, ...more })).toEqual([]),
);

it.each<[string, Partial<Observed>]>([
  ['took 61 s', first({ afterMs: 61_000 })],
  ['does not name db2', first({ title: 'A disk is full.', details: ['Remedy: Look at db2.'] })],
  ['lacks the cause', first({ title: 'db2 is slow.' })],
  ['with 1 copies', first({ copies: 1 })],
  ['could not write', { couldWrite: false }],
  ['3 messages', { messages: [OPEN, OPEN, OPEN, CLEARED] }],
  ['another was due', { messages: [OPEN, OPEN, CLEARED], untold: ['slots.idle'] }],
  ['0 all-clears', { messages: [OPEN] }],
  ['2 all-clears', { messages: [OPEN, CLEARED, CLEARED] }],
  ['destructive', lastResort('Clone it', 'db2')],
  ['destructive', lastResort('Only if it is damaged', 'db1')],
])('reports "%s"', (failure, more) =>
  expect(judge(FAULT, { ...SOUND, ...more })).toEqual([expect.stringContaining(failure)]),
);

it('allows planned maintenance no message', () => {
  expect(judge(undefined, { ...SOUND, messages: [] })).toEqual([]);
  expect(judge(undefined, SOUND)).toHaveLength(2);
});

it.each(['status tenure@main', '--no-pager status tenure@main.service -l'])(
  'takes systemctl %s as an operator types it',
  async (line) => {
    const machine = { runs: () => true } as unknown as TestMachine;
    expect(await controlUnits(machine, line.split(' '))).toBe('tenure@main: active');
  },
);

it('shows on a held cluster only the messages of the present incident, and heals it', async () => {
  let runs = true;
  const standby = {
    runs: () => runs,
    stop: async () => (runs = false),
    start: async () => (runs = true),
  };
  const messages = [{ ...OPEN, cluster: 'shop', title: 'Earlier.', arrivedAt: 0 }];
  const scene = { receiver: { messages }, roles: async () => ({ standby }), quiet: async () => {} };
  const handlers = new Map(holdHandlers(scene as unknown as Scene, () => {}));
  const ask = async (word: string, rest = '') => await handlers.get(word)?.(rest);
  await ask('plant', 'haproxy');
  await expect(ask('plant', 'any')).rejects.toThrow('heal the last incident first');
  expect([runs, await ask('messages')]).toEqual([false, 'None yet.']);
  messages.push({ ...OPEN, cluster: 'shop', arrivedAt: performance.now() + 20_000 });
  expect(await ask('messages')).toMatch(/^After 2\d s: \[shop\] ERROR: The disk of db2/);
  expect([await ask('heal'), runs]).toEqual(['It was haproxy.', true]);
});
