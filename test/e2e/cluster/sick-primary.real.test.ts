/** A primary that is slow or half broken, with the shipped settings, on machines in network namespaces. */
import { describe, expect, it } from 'vitest';
import { HAS_LIMITS, LIMITS_NEED } from '../../support/lab/limits.ts';
import { canCreateNamespaces, inNamespaces } from '../../support/lab/namespaces.ts';
import { needs } from '../../support/needs.ts';

const DEADLINE_MS = 400_000;
const LIMIT = { timeout: DEADLINE_MS + 10_000 };

async function play(scenario: string): Promise<unknown> {
  const script = [process.execPath, 'test/e2e/cluster/sick-primary.ts', scenario];
  const { outcomes, seconds } = JSON.parse(await inNamespaces(script, DEADLINE_MS));
  process.stdout.write(`${JSON.stringify({ seconds, outcomes }, null, 1)}\n`);
  return outcomes;
}

const movedFor = (cause: RegExp) => ({ cause: expect.stringMatching(cause), lost: 0 });

describe('a primary', needs(await canCreateNamespaces(), 'network namespaces'), () => {
  it('is replaced when its network is sick, and not for one bad link', LIMIT, async () => {
    expect(await play('links')).toEqual({
      loss: movedFor(/^takeover: .*(loses many packets|do not answer)/),
      large: movedFor(/^takeover: .*drops large packets/),
      port: movedFor(/^takeover: .*blocks PostgreSQL's port/),
      slow: movedFor(/^takeover: .*(is very slow|loses many packets)/),
      oneLink: 0,
    });
  });

  it('moves at most once for a flapping link, which the status names', LIMIT, async () => {
    expect(await play('flapping')).toEqual({
      moves: expect.toBeOneOf([0, 1]),
      faults: expect.arrayContaining(['failover.flapping-link']),
    });
  });

  describe('with a degradation', needs(HAS_LIMITS, LIMITS_NEED), () => {
    it('gives way, unless every machine has it or it follows the role', LIMIT, async () => {
      const staysWith = (id: string) => ({ moves: 0, faults: expect.arrayContaining([id]) });
      expect(await play('degradations')).toEqual({
        everywhere: expect.objectContaining({ moves: 0 }),
        disk: movedFor(/disk/),
        followsRole: staysWith('failover.fault-follows-role'),
        fork: movedFor(/cannot fork/),
        starved: movedFor(/processor time|hang_timeout/),
      });
    });
  });
});
