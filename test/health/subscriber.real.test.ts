/** A cluster that subscribes to another server, on three machines in network namespaces. */
import { describe, expect, it } from 'vitest';
import { guarantee } from '../support/lab/index.ts';
import { canCreateNamespaces, inNamespaces } from '../support/lab/namespaces.ts';
import { needs } from '../support/needs.ts';

const DEADLINE_MS = 400_000;

describe('a subscription', needs(await canCreateNamespaces(), 'network namespaces'), () => {
  it("with PostgreSQL's defaults loses no row in a takeover, unlike one that chooses local", {
    timeout: DEADLINE_MS + 10_000,
  }, async () => {
    const script = [process.execPath, 'test/health/subscriber.ts'];
    const { before, after, missing } = JSON.parse(await inNamespaces(script, DEADLINE_MS));
    expect.soft(before).toEqual({
      findings: [],
      resilience: expect.stringContaining('lose no synchronous commit'),
    });
    expect.soft(after).toMatchObject({
      findings: [{ severity: 'warning', subject: 'postgres.risky' }],
      resilience: expect.stringMatching(/could lose the latest commits.*subscription risky/),
    });
    await guarantee('lost commit', async () => expect(missing.plain).toBe(0));
    expect(missing.risky, 'the cut must be one that loses rows').toBeGreaterThan(0);
  });
});
