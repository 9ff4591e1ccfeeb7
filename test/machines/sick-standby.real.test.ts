/** Sick standbys in the tutorial's cluster, on three machines in network namespaces. */
import { describe, expect, it } from 'vitest';
import { HAS_LIMITS, LIMITS_NEED } from '../support/lab/limits.ts';
import { canCreateNamespaces, inNamespaces } from '../support/lab/namespaces.ts';
import { needs } from '../support/needs.ts';

const DEADLINE_MS = 600_000;
const canRun = HAS_LIMITS && (await canCreateNamespaces());

describe('a sick standby', needs(canRun, `network namespaces, ${LIMITS_NEED}`), () => {
  it('is reported, spared or replaced, and never stops the primary', {
    timeout: DEADLINE_MS + 10_000,
  }, async () => {
    const script = [process.execPath, 'test/machines/sick-standby.ts'];
    expect(JSON.parse(await inNamespaces(script, DEADLINE_MS))).toEqual({
      slowEtcdDisk: true,
      starvedDaemon: true,
      bothDisks: true,
      slowDisk: true,
      lossyLink: true,
      largePackets: true,
      lost: [],
    });
  });
});
