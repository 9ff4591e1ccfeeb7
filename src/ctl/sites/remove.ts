/** `remove-site`: forgets the other site, and leaves the shared stanza to one of the two. */
import type { Tree } from '../../base/objects.ts';
import { sharedBackup } from '../../config/cluster-backup.ts';
import type { Cluster } from '../../machines/cluster.ts';
import { daemonConfig } from '../../machines/recovery/local-server.ts';
import { withDrill, withSiteSlot } from '../../machines/sites/link-keys.ts';
import { changeConfig, roleAt, stateIn } from '../../machines/sites/role-store.ts';
import { keepsStanza, roleOf, type SiteState } from '../../machines/sites/roles.ts';
import { defaultStanza, withOwnStanza } from '../../machines/sites/settings.ts';
import { CtlError } from '../../procedures/errors.ts';
import type { Session } from '../../procedures/session.ts';
import { onMachine } from './access.ts';

export interface RemoveOptions {
  readonly force: boolean;
  readonly keepStanza?: boolean;
}

/**
 * Whether this site has to change to a stanza of its own. Two unlinked sites would otherwise archive two histories into
 * one stanza, and a restore would follow whichever has the higher timeline.
 */
function leavesStanza(state: SiteState, { keepStanza }: RemoveOptions): boolean {
  const backup = sharedBackup(state.config);
  const isNamedAfterOther = backup?.stanza === defaultStanza(state.site.other.scope);
  return backup !== undefined && !keepStanza && !keepsStanza(state, isNamedAfterOther);
}

export function removalLines(scope: string, state: SiteState, options: RemoveOptions): string[] {
  const { scope: name } = state.site.other;
  const stanza =
    roleOf(state) === 'primary'
      ? `${name} keeps the backups, because it may still be running. ${scope} starts without any, in a stanza of its own. If ${name} is lost for good, add --keep-stanza.`
      : `${name} keeps the backups. Once ${scope} is promoted, it starts without any, in a stanza of its own.`;
  return [
    `${scope} forgets ${name}, and keeps no WAL for it. If both are primary sites, neither stops any more.`,
    ...(leavesStanza(state, options) ? [stanza] : []),
  ];
}

async function leaveLink(
  session: Session,
  cluster: Cluster,
  options: RemoveOptions,
): Promise<void> {
  const { terminal, scope, clock } = session;
  let stanza: string | undefined;
  let leaves = false;
  await changeConfig(cluster, (config, site): Tree => {
    if (!site) return config;
    refuseDrill(roleOf({ config, site }));
    leaves = leavesStanza({ config, site }, options);
    const split = leaves ? withOwnStanza(config, scope, site.settings, clock.wall()) : null;
    stanza = split?.stanza;
    // A site that was stopped in a drill must archive again once it is promoted.
    return withDrill(split?.config ?? config, false);
  });
  if (stanza !== undefined) terminal.say(`${scope} now has the stanza ${stanza}.`);
  const { layout, witness } = cluster.machine;
  if (leaves && !witness && daemonConfig(layout).typedBackup?.stanza !== undefined)
    terminal.warn(
      `Warning: tenure.backup.stanza in ${layout.tenure} may name the other site's stanza. Remove it on each machine.`,
    );
  // This comes last, so that an interrupted command leaves no unlinked site with the shared stanza.
  await cluster.update(({ registry }) => ({ ...registry, site: null }));
}

function refuseDrill(role: string | null): void {
  if (role === 'drill')
    throw new CtlError(
      'this site is in a drill. End it with tenurectl rejoin-site or, to keep its data, with tenurectl demote-cluster',
    );
}

export async function removeSite(session: Session, options: RemoveOptions): Promise<void> {
  const { terminal, scope } = session;
  const removed = await onMachine(session, async (cluster) => {
    const snapshot = await cluster.read();
    const state = stateIn(snapshot);
    if (state !== null) {
      refuseDrill(roleAt(snapshot));
      for (const line of removalLines(scope, state, options)) terminal.say(line);
      if (!options.force && !(await terminal.confirm(`Remove the site ${state.site.other.scope}?`)))
        throw new CtlError('Aborted. Nothing was changed.');
      await leaveLink(session, cluster, options);
    }
    return (await changeConfig(cluster, (config) => withSiteSlot(config, false))) || state !== null;
  });
  if (!removed) throw new CtlError(`${scope} has no site of tenurectl init --standby-of`);
  terminal.say(
    'The other site is removed. Its machines still know the passwords and secrets; run tenurectl rotate --passwords.',
  );
}
