/** `promote-cluster` and `demote-cluster` at one of the sites of `init --standby-of`. */

import { messageOf } from '../../base/errors.ts';
import { pollUntil } from '../../base/wait.ts';
import { synchronousModeOf } from '../../core/model/settings.ts';
import { splitText } from '../../health/checks/sites.ts';
import { compareSites } from '../../machines/sites/inspect.ts';
import { STOPPED_SECTION } from '../../machines/sites/link-keys.ts';
import { findOtherPrimary } from '../../machines/sites/other-primary.ts';
import { roleAt } from '../../machines/sites/role-store.ts';
import { COMMANDS } from '../../machines/sites/roles.ts';
import type { Exchange } from '../../machines/sites/watch.ts';
import { CtlError } from '../../procedures/errors.ts';
import type { Session } from '../../procedures/session.ts';
import { sizeText } from '../../protocol/resources.ts';
import { commandAuthor } from '../config/author.ts';
import { exchange, otherSession, type Sites, takeTransition } from './access.ts';
import { changeRole } from './cluster-role.ts';
import { configOf, isStandby } from './site.ts';

const SHUTDOWN = { limitMs: 120_000, everyMs: 500 };

export interface PromoteOptions {
  readonly force: boolean;
  readonly drill?: boolean;
  readonly stopOtherSite?: boolean;
}

const otherPrimary = ({ cluster, site }: Sites): Promise<string | null> =>
  findOtherPrimary(cluster.machine, site.other);

function writableRefusal({ site: { other } }: Sites, primary: string, follows: boolean): CtlError {
  const advice = follows
    ? 'To move without loss, run tenurectl switchover-site. For a rehearsal, add --drill'
    : `To stop ${other.scope} and go on without the commits that only it has, add --stop-other-site`;
  return new CtlError(
    `${primary} of ${other.scope} accepts writes, so nothing was changed. ${advice}`,
  );
}

export function lossLines({ status, own }: Pick<Exchange, 'status' | 'own'>): string[] {
  const { name, completeUntil, lossSeconds, lagBytes, why } = status;
  const lacking = lagBytes ? ` At the last contact it lacked ${sizeText(lagBytes)} of WAL.` : '';
  if (!own.following || status.state === 'needs-rejoin')
    return [`This site does not follow ${name}, and lacks all that ${name} has committed since.`];
  return [
    ...(why === null ? [] : [`${why}.`]),
    completeUntil === null
      ? `It is unknown which of the last commits of ${name} this site lacks. They will be lost.`
      : `This site has every commit that ${name} acknowledged until ${completeUntil}, ${lossSeconds} s ago. Later ones will be lost.${lacking}`,
  ];
}

/** Warns that commits will wait after the promotion if the site has a single member and strict synchronous mode. */
export async function blockingLines({ store }: Session): Promise<string[]> {
  const view = await store.read();
  const { synchronous_mode: mode, synchronous_mode_strict: strict } = configOf(view);
  const isStrict = [mode, strict].every((one) => synchronousModeOf(one) !== 'off');
  return isStrict && view.members.length < 2
    ? ['Commits will wait until a second machine joins, or synchronous_mode_strict is off.']
    : [];
}

export async function promoteSite(sites: Sites, options: PromoteOptions): Promise<void> {
  const { session, cluster, site } = sites;
  const { scope: name } = site.other;
  const role = roleAt(await cluster.read());
  if (role === 'drill')
    throw new CtlError(
      `this site is in a drill. To end it, run tenurectl rejoin-site. If ${name} is really lost, run tenurectl demote-cluster and then this command again`,
    );
  if (role !== 'standby' && role !== 'stopped')
    return await changeRole(session, null, options.force);
  const [found, primary] = await Promise.all([
    exchange(sites).catch(messageOf),
    otherPrimary(sites),
  ]);
  const known = typeof found === 'string' ? null : found;
  const inDrill = known?.other?.role === 'drill';
  const writes = primary !== null && !inDrill;
  if (writes && !options.stopOtherSite) throw writableRefusal(sites, primary, role === 'standby');
  const split = known && (await compareSites(cluster.machine, site.other, known));
  const lines = [
    ...(known ? lossLines(known) : [`It is unknown which commits will be lost, because ${found}.`]),
    ...(split ? [splitText(session.scope, name, split)] : []),
    ...(site.drill
      ? [
          'What was written in the drill stays, and the archive lacks it. Afterwards, run tenurectl backup create --type full.',
        ]
      : []),
    ...stopLines(name, writes, known),
    ...(await blockingLines(session)),
  ];
  const apply = async (): Promise<void> => {
    if (writes) await stopWritableSite(sites, known?.other?.speaker);
    // A site that answers and has no primary right now could elect one at any moment.
    else if (known?.other?.leads) await stopIdleSite(sites, known.other.speaker);
    const before = await cluster.read();
    // The operator may have taken long to confirm, so the other site is asked again. With --force no time has
    // passed, and a site that has just failed to answer would only delay the promotion.
    const asksAgain = !options.force || Boolean(known?.other) || writes;
    const [latest, writer] = asksAgain
      ? await Promise.all([exchange(sites).catch(() => null), otherPrimary(sites)])
      : [known, null];
    const heard = {
      other: latest?.other ?? null,
      otherWrites: writer !== null,
    };
    if (await takeTransition(sites, COMMANDS.promote, 'promote-cluster', before, heard)) return;
    throw writer === null
      ? new CtlError("this site's role has changed meanwhile; see tenurectl doctor")
      : writableRefusal(sites, writer, role === 'standby');
  };
  await changeRole(session, null, options.force, { lines, apply });
  // If the other site did not answer, it may still serve the applications, and rejoin-site there would discard their
  // commits. The advice is then to compare the sites first.
  session.terminal.say(
    known?.other
      ? `To let ${name} follow this site, run there: tenurectl rejoin-site`
      : `When ${name} is back, run tenurectl doctor. It shows what only each site has, and how to keep either.`,
  );
}

function stopLines(name: string, writes: boolean, found: Exchange | null): string[] {
  if (writes || found?.other?.leads)
    return [`This will stop ${name} now. Its data stay readable until you run rejoin-site there.`];
  if (found?.other) return [];
  return [
    `This will stop ${name}: it accepts no more writes once the sites reach each other. For a rehearsal, use --drill instead.`,
    `If ${name} still runs, its applications go on writing there until then, and this site will lack those commits.`,
  ];
}

/** @throws CtlError */
async function stopThroughApi({ store, scope }: Session): Promise<void> {
  const view = await store.read();
  if (isStandby(view)) return;
  const values = { ...configOf(view), standby_cluster: STOPPED_SECTION };
  const isWritten =
    view.config.kind === 'valid' &&
    (await store.replaceConfig(values, view.config.modRevision, commandAuthor('promote-cluster')));
  if (!isWritten) throw new CtlError(`the configuration of ${scope} has changed meanwhile`);
}

async function stopWritableSite(sites: Sites, speaker: string | undefined): Promise<void> {
  const { clock, terminal } = sites.session;
  const { scope: name } = sites.site.other;
  await otherSession(sites, speaker)
    .then(stopThroughApi)
    .catch((error: unknown) => {
      throw new CtlError(
        `${name} could not be stopped: ${messageOf(error)}. Run tenurectl demote-cluster there, and then this command again`,
      );
    });
  terminal.say(`Waiting for ${name} to stop accepting writes`);
  const primary = await pollUntil(
    clock,
    SHUTDOWN,
    () => otherPrimary(sites),
    (one) => one === null,
  );
  if (primary !== null)
    throw new CtlError(
      `${primary} of ${name} was told to stop, but still accepts writes. See tenurectl why there, and then run this command again`,
    );
}

/**
 * Stops a primary site that has no primary right now. A failure is only a warning, because that site also stops once it
 * hears of the promotion.
 */
async function stopIdleSite(sites: Sites, speaker: string): Promise<void> {
  // It may have elected a primary while the question was open. The transition then refuses.
  if ((await otherPrimary(sites)) !== null) return;
  await otherSession(sites, speaker)
    .then(stopThroughApi)
    .catch((error: unknown) =>
      sites.session.terminal.warn(
        `Warning: ${sites.site.other.scope} could not be made a standby site: ${messageOf(error)}`,
      ),
    );
}

/** The site follows nobody afterwards, so that `rejoin-site` can name the commits that only it has. */
export async function stopSite(sites: Sites, command: string): Promise<void> {
  const heard = { other: null, otherWrites: false };
  await takeTransition(sites, COMMANDS.stop, command, await sites.cluster.read(), heard);
}

export async function demoteSite(sites: Sites, force: boolean): Promise<void> {
  const lines = [
    'This site will accept no writes. tenurectl rejoin-site makes it follow the other.',
  ];
  const apply = (): Promise<void> => stopSite(sites, 'demote-cluster');
  await changeRole(sites.session, STOPPED_SECTION, force, { lines, apply });
}
