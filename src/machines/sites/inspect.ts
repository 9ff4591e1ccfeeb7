/** The state of the link as it is now, for commands. */
import type { OtherSite } from '../../protocol/other-site.ts';
import { type Snapshot, withCluster } from '../cluster.ts';
import { requestPeer } from '../protocol.ts';
import type { Machine } from '../settings.ts';
import { speakerOf } from './report.ts';
import { type Exchange, exchangeSchema } from './watch.ts';

/** The speaker may first finish another request to a site that is silent. */
const ANSWER_MS = 20_000;

export async function askExchange(machine: Machine, snapshot: Snapshot): Promise<Exchange> {
  const speaker = speakerOf(snapshot, machine.address);
  return exchangeSchema.parse(await requestPeer(machine, speaker, '/site/status', {}, ANSWER_MS));
}

export function inspectOtherSite(machine: Machine): Promise<OtherSite> {
  return withCluster(
    machine.layout,
    async (cluster) => (await askExchange(machine, await cluster.read())).status,
  );
}
