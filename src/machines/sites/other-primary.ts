/** Finds a running primary at the other site, without the help of its tenure-machine. */
import { clock, within } from '../../base/clock.ts';
import { loadClientFile } from '../../config/client.ts';
import { HttpMemberApi } from '../../peers/member-api.ts';
import { httpsUrl } from '../layout.ts';
import { isStandby, remoteSql } from '../postgres/sql.ts';
import type { Machine } from '../settings.ts';
import type { Description } from './record.ts';

const ANSWER_MS = 3000;

/**
 * Asks each machine's PostgreSQL and its daemon, since either may be the only one that answers. The health check needs
 * no login and no verified certificate, which this site may lack after a rotation that it has missed.
 * @returns the name of a machine that accepts writes, or null if none answers so
 */
export async function findOtherPrimary(
  machine: Machine,
  other: Description,
): Promise<string | null> {
  const { ports, layout } = machine;
  const trusting = { ...machine, layout: { ...layout, caCert: layout.sitesCert } };
  const tls = { ...loadClientFile(layout.tenure).tls, insecure: true };
  const api = new HttpMemberApi({ tls, credentials: null });
  const checks = other.machines.map(async ({ name, address }) => {
    const standby = remoteSql(trusting, address, ports.postgres).then(isStandby);
    const member = { name, apiUrl: httpsUrl(address, ports.rest) };
    const [inRecovery, answer] = await Promise.all([
      within(clock, ANSWER_MS, name, standby).catch(() => null),
      api.send(member, 'GET', 'primary', ANSWER_MS).catch(() => null),
    ]);
    return inRecovery === false || answer?.status === 200 ? [name] : [];
  });
  return (await Promise.all(checks)).flat()[0] ?? null;
}
