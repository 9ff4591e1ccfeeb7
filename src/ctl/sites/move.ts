/** `switchover-site` between the sites of `init --standby-of`. It finds the direction and the options itself. */
import { pollUntil } from '../../base/wait.ts';
import { SITE_SLOT } from '../../core/model/names.ts';
import { followingSection } from '../../machines/sites/link-keys.ts';
import { describeSite } from '../../machines/sites/report.ts';
import { changeSite } from '../../machines/sites/role-store.ts';
import { targetOf } from '../../machines/sites/unfinished-move.ts';
import type { Exchange } from '../../machines/sites/watch.ts';
import { CtlError } from '../../procedures/errors.ts';
import type { EditTools } from '../config-commands.ts';
import { exchange, otherSession, type Sites } from './access.ts';
import { type SiteOptions, SiteSwitchover } from './switchover-site.ts';

const AGREEMENT = { limitMs: 30_000, everyMs: 250 };

export async function moveSite(
  sites: Sites,
  options: SiteOptions & { readonly to?: string | undefined },
  faults: EditTools['faults'],
): Promise<void> {
  const { session, cluster, site } = sites;
  const { scope, terminal, clock } = session;
  // Wait until the target has the last changes of passwords and settings. It takes them only while the source is the
  // primary site.
  const isSettled = ({ status }: Exchange): boolean =>
    status.current || status.state !== 'streaming';
  const found = await pollUntil(clock, AGREEMENT, () => exchange(sites), isSettled);
  const { status, own, other } = found;
  if (other === null)
    throw new CtlError(`${status.why}. If the primary site is lost, use tenurectl promote-cluster`);
  if ([own, other].some(({ role }) => role === 'drill'))
    throw new CtlError(`${status.why}; end it with tenurectl rejoin-site there first`);
  if (status.state === 'needs-rejoin')
    throw new CtlError(`${status.why}; run tenurectl rejoin-site there first`);
  if (!isSettled(found))
    throw new CtlError(
      "the sites have not taken over each other's last changes; run tenurectl doctor at both",
    );
  const to = options.to ?? targetOf(own, other, site.moveTo);
  if (to !== scope && to !== other.scope)
    throw new CtlError(`--to ${to} is neither of the sites ${scope} and ${other.scope}`);
  const remote = await otherSession(sites, other.speaker);
  const [source, target] = to === scope ? [remote, session] : [session, remote];
  const machines =
    to === scope
      ? await describeSite(cluster.machine, (await cluster.read()).registry)
      : site.other;
  const { host } = followingSection(machines, cluster.machine.ports.postgres);
  if (options.to === undefined && site.moveTo !== undefined)
    terminal.say(`This ends an interrupted move to ${to}. Another run then moves back.`);
  terminal.say(`The source is ${source.scope}, and the target is ${target.scope}.`);
  terminal.say(
    'Applications find the primary at the target only with the settings that tenurectl connection prints for both sites.',
  );
  // `moveTo` stays recorded if tenure-machine ends an interrupted move. An operator who then repeats the command
  // confirms that move, instead of starting one in the opposite direction.
  const record = async (moveTo: string | undefined): Promise<void> => {
    if (!options.resume) await changeSite(cluster, (before) => ({ ...before, moveTo }));
  };
  const complete = { host, primarySlotName: SITE_SLOT, ...options };
  await new SiteSwitchover({ source, target }, complete, faults).run(() => record(to));
  if (!options.dryRun) await record(undefined);
}
