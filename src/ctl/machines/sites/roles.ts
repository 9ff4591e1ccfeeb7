/** `promote-cluster`, `demote-cluster` and `remove-site` at one of the sites of `init --standby-of`. */

import { within } from '../../../base/clock.ts';
import { messageOf } from '../../../base/errors.ts';
import { loadClientFile } from '../../../config/client.ts';
import { sharedBackup } from '../../../config/cluster-backup.ts';
import { synchronousModeOf } from '../../../core/model/settings.ts';
import { megabytes } from '../../../health/facts.ts';
import type { Cluster } from '../../../machines/cluster.ts';
import { httpsUrl } from '../../../machines/layout.ts';
import { isStandby, remoteSql } from '../../../machines/postgres/sql.ts';
import { daemonConfig } from '../../../machines/recovery/local-server.ts';
import { leadsBy, nextTerm } from '../../../machines/sites/record.ts';
import {
  changeConfig,
  changeSite,
  STOPPED_SECTION,
  withOwnStanza,
  withSiteSlot,
} from '../../../machines/sites/settings.ts';
import type { Exchange } from '../../../machines/sites/watch.ts';
import { HttpMemberApi } from '../../../peers/member-api.ts';
import { CtlError } from '../../../procedures/errors.ts';
import type { Session } from '../../../procedures/session.ts';
import { commandAuthor } from '../../config/author.ts';
import { changeRole } from '../../sites/cluster-role.ts';
import { configOf, isStandby as isStandbySite } from '../../sites/site.ts';
import { exchange, onMachine, otherSession, type Sites } from './access.ts';

const ANSWER_MS = 3000;

/**
 * Asks each machine's PostgreSQL and its daemon, since either may be the only one that answers. The health check needs
 * no login and no verified certificate, which this site may lack after a rotation that it has missed.
 * @throws CtlError
 */
async function refuseWritableSite({ session, cluster, site }: Sites): Promise<void> {
  const { machine } = cluster;
  const { ports, layout } = machine;
  const trusting = { ...machine, layout: { ...layout, caCert: layout.sitesCert } };
  const tls = { ...loadClientFile(layout.tenure).tls, insecure: true };
  const api = new HttpMemberApi({ tls, credentials: null });
  const checks = site.other.machines.map(async ({ name, address }) => {
    const standby = remoteSql(trusting, address, ports.postgres).then(isStandby);
    const member = { name, apiUrl: httpsUrl(address, ports.rest) };
    const [inRecovery, answer] = await Promise.all([
      within(session.clock, ANSWER_MS, name, standby).catch(() => null),
      api.send(member, 'GET', 'primary', ANSWER_MS).catch(() => null),
    ]);
    return inRecovery === false || answer?.status === 200 ? [name] : [];
  });
  const [primary] = (await Promise.all(checks)).flat();
  if (primary !== undefined)
    throw new CtlError(
      `${primary} of ${site.other.scope} accepts writes, so nothing was changed. To move without loss, run tenurectl switchover-site`,
    );
}

export function lossLines({ status, own }: Pick<Exchange, 'status' | 'own'>): string[] {
  const { name, completeUntil, lossSeconds, lagBytes, why } = status;
  const lacking = lagBytes ? ` At the last contact it lacked ${megabytes(lagBytes)} of WAL.` : '';
  if (!own.following || status.state === 'needs-rejoin')
    return [`This site does not follow ${name}, and lacks all that ${name} has committed since.`];
  return [
    ...(why === null ? [] : [`${why}.`]),
    completeUntil === null
      ? `It is unknown which of the last commits of ${name} this site lacks. They will be lost.`
      : `This site has every commit that ${name} acknowledged until ${completeUntil}, ${lossSeconds} s ago. Later ones will be lost.${lacking}`,
  ];
}

export async function promoteSite(sites: Sites, force: boolean): Promise<void> {
  const { session, cluster, site } = sites;
  const { terminal, clock } = session;
  const view = await session.store.read();
  if (!isStandbySite(view)) return await changeRole(session, null, force);
  const [found] = await Promise.all([exchange(sites).catch(messageOf), refuseWritableSite(sites)]);
  const { synchronous_mode: mode, synchronous_mode_strict: strict } = configOf(view);
  const blocks =
    view.members.length < 2 && [mode, strict].every((one) => synchronousModeOf(one) !== 'off');
  const lines = [
    ...(typeof found === 'string'
      ? [`It is unknown which commits will be lost, because ${found}.`]
      : lossLines(found)),
    `If ${site.other.scope} still runs, it accepts writes until it reaches this site again.`,
    ...(blocks
      ? ['Commits will wait until a second machine joins, or synchronous_mode_strict is off.']
      : []),
  ];
  const beforeChange = async (): Promise<void> => {
    // The question may have been open for long.
    if (!force) await refuseWritableSite(sites);
    // A site that answers and has no primary right now could elect one at any moment.
    if (typeof found !== 'string' && found.other?.leads)
      await stopOtherSite(await otherSession(sites, found.other.speaker));
    await changeSite(cluster, (one) => ({ ...one, term: nextTerm(one, clock.wall().getTime()) }));
  };
  await changeRole(session, null, force, { lines, beforeChange });
  terminal.say(`When ${site.other.scope} is back, run there: tenurectl rejoin-site`);
}

/** A failure is no obstacle: that site then stops once it hears of the promotion. */
async function stopOtherSite({ store, scope, terminal }: Session): Promise<void> {
  try {
    const view = await store.read();
    const values = { ...configOf(view), standby_cluster: STOPPED_SECTION };
    const author = commandAuthor('promote-cluster');
    if (view.config.kind === 'valid' && !isStandbySite(view))
      await store.replaceConfig(values, view.config.modRevision, author);
  } catch (error) {
    terminal.warn(`Warning: ${scope} could not be made a standby site: ${messageOf(error)}`);
  }
}

/** The site follows nobody afterwards, so that `rejoin-site` can name the commits that only it has. */
export async function demoteSite({ session }: Sites, force: boolean): Promise<void> {
  const lines = [
    'This site will accept no writes. tenurectl rejoin-site makes it follow the other.',
  ];
  await changeRole(session, STOPPED_SECTION, force, { lines });
}

/** The stanza stays with the primary site. A promoted copy would archive a later timeline there, which restores follow. */
async function leaveSharedStanza(
  { terminal, scope, clock }: Session,
  cluster: Cluster,
): Promise<void> {
  if (leadsBy((await cluster.read()).view)) return;
  let stanza: string | undefined;
  await changeConfig(cluster, (config, site) => {
    const split = withOwnStanza(config, scope, site?.settings ?? {}, clock.wall());
    stanza = split?.stanza;
    return split?.config ?? config;
  });
  if (stanza !== undefined) terminal.say(`${scope} now has the stanza ${stanza}.`);
  const { layout, witness } = cluster.machine;
  if (!witness && daemonConfig(layout).typedBackup?.stanza !== undefined)
    terminal.warn(
      `Warning: tenure.backup.stanza in ${layout.tenure} may name the other site's stanza. Remove it on each machine before a promotion.`,
    );
}

export async function removeSite(session: Session, force: boolean): Promise<void> {
  const { terminal, scope } = session;
  const removed = await onMachine(session, async (cluster) => {
    const { registry, view } = await cluster.read();
    const { site } = registry;
    if (site) {
      const { scope: name } = site.other;
      terminal.say(
        `${scope} forgets ${name}, and keeps no WAL for it. If both are primary sites, neither stops any more.`,
      );
      if (isStandbySite(view) && sharedBackup(configOf(view)) !== undefined)
        terminal.say(
          `${name} keeps the backups. Once ${scope} is promoted, it starts without any, in a stanza of its own.`,
        );
      if (!force && !(await terminal.confirm(`Remove the site ${name}?`)))
        throw new CtlError('Aborted. Nothing was changed.');
      // First, so that an interrupted command leaves no unlinked site with the shared stanza.
      await leaveSharedStanza(session, cluster);
      await cluster.update((now) => ({ ...now.registry, site: null }));
    }
    return (await changeConfig(cluster, (config) => withSiteSlot(config, false))) || Boolean(site);
  });
  if (!removed) throw new CtlError(`${scope} has no site of tenurectl init --standby-of`);
  terminal.say(
    'The other site is removed. Its machines still know the passwords and secrets; run tenurectl rotate --passwords.',
  );
}
