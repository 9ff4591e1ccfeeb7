/** Types docs/recovery/discarded-commits.md on a member that has been rewound from the other site. */
import { expect } from 'vitest';
import { guarantee, waitFor } from '../../../support/lab/index.ts';
import { psql } from '../cluster-checks.ts';
import type { Machine } from '../machines.ts';
import { CTRL_C } from '../terminal.ts';
import { fill, type Step } from '../transcript.ts';
import type { Tutorial } from '../tutorial.ts';
import { type Order, PASSWORD } from './orders.ts';
import { PATIENTLY, type TwoSites } from './two-sites.ts';

const CONNECTION = 'sudo tenurectl connection --driver libpq -U shop --dbname shop 2> /dev/null';

/** The table `discarded_orders` at `primary` must then have the `lost` rows, and none that the cluster has. */
export async function fetchBack(
  { tutorial, sites }: { readonly tutorial: Tutorial; readonly sites: TwoSites },
  { member, primary }: { readonly member: Machine; readonly primary: Machine },
  lost: readonly Order[],
): Promise<void> {
  // The page's example is a failover from db1 to db2.
  const here = (line: string): string =>
    line.replace('db2 lacks', '… lacks').replaceAll('db1', member.name);
  const stepsUnder = (heading: string): Step[] =>
    tutorial
      .steps(heading, 'recovery/discarded-commits')
      .map(({ command, output }) => ({ machine: member.name, command, output: output.map(here) }));
  const environment = `export PGPASSWORD=${PASSWORD} DATABASE_URL='${await member.run(CONNECTION)}'`;
  const type = async (step: Step): Promise<true> =>
    tutorial.check(
      step,
      await member.run(`${environment}\n${fill(step.command, tutorial.values)}`),
    );

  const [why] = stepsUnder('See what was discarded') as [Step];
  const showsLastFork = async (): Promise<true> => {
    const output = await member.run(why.command);
    return tutorial.check(why, output.slice(output.lastIndexOf(`Discarded: ${member.name} `)));
  };
  await waitFor(why.command, PATIENTLY.timeout, showsLastFork, PATIENTLY.interval);
  const [serve] = stepsUnder('Start a server that has them') as [Step];
  const terminal = member.open(fill(serve.command, tutorial.values));
  try {
    tutorial.check(serve, await terminal.shows(/Press Ctrl-C.*\n/));
    for (const step of stepsUnder('Copy the rows back')) await type(step);
  } finally {
    terminal.press(CTRL_C);
  }
  expect(await terminal.succeeds()).toContain('The copy is deleted.');

  await guarantee('bad restore', async () => {
    expect(await sites.orders.lackedBy(primary, lost, 'discarded_orders')).toEqual([]);
    const inBoth = 'TABLE discarded_orders INTERSECT TABLE orders';
    expect(await psql(primary, `\\connect shop\n${inBoth}; DROP TABLE discarded_orders`)).toBe('');
  });
}
