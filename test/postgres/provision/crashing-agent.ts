/**
 * A daemon to be killed during its work: `node crashing-agent.ts <options> <work> <upstream>`, with options and
 * upstream as JSON. Prints one phase per line.
 */
import { RealClock } from '../../../src/base/clock.ts';
import type { Upstream } from '../../../src/core/model/model.ts';
import { LocalPostgres } from '../../../src/postgres/local.ts';
import type { LocalPostgresOptions } from '../../../src/postgres/options.ts';

const [, , options, work, upstream] = process.argv;
const postgres = new LocalPostgres({
  ...(JSON.parse(options as string) as LocalPostgresOptions),
  clock: new RealClock(),
  log: () => undefined,
});
const from = JSON.parse(upstream as string) as Upstream;
const say = (phase: string): void => {
  process.stdout.write(`${phase}\n`);
};
if (work === 'clone') await postgres.clone(from, say, new AbortController().signal);
else await postgres.rewind(from, say);
