/** A short form of `npm run real-network`. */
import { expect, it } from 'vitest';
import { canDelay, DELAYS_NEED } from '../../support/lab/delay.ts';
import { canCreateNamespaces, inNamespaces } from '../../support/lab/namespaces.ts';
import { needs } from '../../support/needs.ts';

const DEADLINE_MS = 400_000;

it(
  "the tutorial's cluster keeps its primary, /sync and its ports with round trips of 20 ms and 1 % loss",
  needs(canDelay() && (await canCreateNamespaces()), `network namespaces, ${DELAYS_NEED}`, {
    timeout: DEADLINE_MS + 10_000,
  }),
  async () => {
    const script = [process.execPath, 'scripts/chaos/steady/main.ts', 'real-network'];
    const output = await inNamespaces([...script, '--minutes', '1'], DEADLINE_MS);
    process.stdout.write(output);
    expect(output).toMatch(/: 0 violations$/m);
    // A busy machine can only make the round trips longer.
    expect(Number(/round trip .* mean ([\d.]+) ms/.exec(output)?.[1])).toBeGreaterThan(18);
  },
);
