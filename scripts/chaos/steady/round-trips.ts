/** Measures the round trips between two machines with ping. */
import type { TestMachine } from '../../../test/machines/site.ts';
import type { Lab } from '../../../test/support/lab/index.ts';
import { withRights } from '../../../test/support/lab/network.ts';

const STATISTICS = /([\d.]+)% packet loss.*= ([\d.]+)\/([\d.]+)\/([\d.]+)\//s;

/** @returns a function that ends the measurement, and gives a line for the report */
export async function measureRoundTrips(
  lab: Lab,
  from: TestMachine,
  to: TestMachine,
): Promise<() => Promise<string>> {
  const command = [...withRights(from.enter), 'ping', '-nq', '-i', '0.2', to.address];
  const ping = await lab.spawn(command, { name: 'ping', cwd: lab.path('ping') });
  return async () => {
    await ping.end('SIGINT', 10_000);
    const found = STATISTICS.exec(ping.tail());
    if (found === null) throw new Error(`ping measured no round trip: ${ping.tail()}`);
    const [loss, least, mean, most] = found.slice(1).map((text) => Number(text).toFixed(1));
    return `round trip from ${from.name} to ${to.name}: mean ${mean} ms (${least}–${most}), and ${loss} % of the pings had no answer`;
  };
}
