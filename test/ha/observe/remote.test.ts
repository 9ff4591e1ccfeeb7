import { expect, it, onTestFinished } from 'vitest';
import type { Upstream, UpstreamFacts } from '../../../src/core/model/model.ts';
import { askRemote, type RemoteQuestion } from '../../../src/ha/observe/remote.ts';
import * as given from '../../core/observations.ts';
import { R8, R9 } from '../../core/standby-cluster/cases.ts';
import { Playground } from '../../sim/playground.ts';

/** r8 is down, and r9 is a standby. */
function ask(change: Partial<RemoteQuestion>): Promise<unknown> {
  const playground = new Playground();
  onTestFinished(() => playground.close());
  const askUpstream = (server: Upstream): Promise<UpstreamFacts> =>
    server === R8
      ? Promise.reject(new Error('r8 is down'))
      : Promise.resolve(given.upstream({ inRecovery: true }));
  const question = {
    servers: [R8, R9],
    local: given.stopped('shut down'),
    systemIdentifier: given.SYSTEM,
    walAt: null,
    beforePromotion: false,
  };
  return askRemote(
    { clock: playground.life().clock, postgres: { askUpstream } },
    { ...question, ...change },
  );
}

it('follows a remote standby, but does not take it for proof of a demotion', async () => {
  await expect(ask({})).resolves.toMatchObject({ server: R9 });
  await expect(ask({ beforePromotion: true })).rejects.toThrow('r8 is down');
});

it('rejects a server of another cluster', async () => {
  await expect(ask({ systemIdentifier: '1' })).rejects.toThrow('r9 belongs to another cluster');
});
