/** Rules that one kind of fault alone leads to: a fault that has ceased to do so would go unnoticed among the others. */
import { expect, it } from 'vitest';
import { simulate } from '../batch.ts';
import type { FaultKind } from '../fault-kinds.ts';
import { generate } from '../schedule.ts';

const MOST_SCHEDULES = 40;

it.each<[string, FaultKind]>([
  ['busy.source-gone', 'source falls'],
  ['campaign.pre-promote', 'promotion hindered'],
  ['follow.logins-fail', 'logins fail'],
  ['follow.raise', 'setting raised'],
  ['join.bootstrap-failed', 'bootstrap breaks'],
  ['join.lost-directory', 'directory lost'],
  ['join.lost-server', 'directory lost'],
  ['join.other-cluster', 'other cluster'],
  ['lead.pre-promote', 'promotion hindered'],
  ['lead.stuck', 'hangs unheard'],
  ['lead.watchdog', 'watchdog fails'],
])('%s decides after "%s", and all ends well', async (rule, kind) => {
  const modes = { watchdog: kind === 'watchdog fails', device: 'tight' } as const;
  for (let index = 0; index < MOST_SCHEDULES; index += 1) {
    const schedule = generate(`rare-${index}`, [3, 3], [kind, 'wall jump'], modes);
    const { rules, violations } = await simulate(schedule);
    expect(violations).toEqual([]);
    if (rule in rules) return;
  }
  expect.unreachable(`not in ${MOST_SCHEDULES} schedules`);
});
