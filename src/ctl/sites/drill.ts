/** `promote-cluster --drill`: opens the standby site for writes, beside the primary site. `rejoin-site` ends that. */

import { releaseRefusals } from '../../core/model/release.ts';
import type { Snapshot } from '../../machines/cluster.ts';
import { askMachine } from '../../machines/protocol.ts';
import type { Machine } from '../../machines/settings.ts';
import { DRILL } from '../../machines/sites/local-data.ts';
import { roleAt } from '../../machines/sites/role-store.ts';
import { COMMANDS } from '../../machines/sites/roles.ts';
import { CtlError } from '../../procedures/errors.ts';
import { refuseProblems } from '../../procedures/step-list.ts';
import { exchange, type Sites, takeTransition } from './access.ts';
import { changeRole } from './cluster-role.ts';
import { blockingLines } from './promote.ts';

/**
 * Checks every machine, because any member may become the primary during the drill. A member of a refused release
 * might archive the drill's WAL.
 */
async function machineObstacles(machine: Machine, { registry, view }: Snapshot): Promise<string[]> {
  const answers = registry.machines.map(async ({ name, address, witness }): Promise<string[]> => {
    if (witness) return [];
    const member = view.members.find((one) => one.name === name);
    if (member === undefined) return [`${name} is off; start it, or run tenurectl member remove`];
    if (member.tenure === null) return [`${name} runs Patroni, which knows no drills`];
    const answer = await askMachine(machine, address, DRILL, {});
    return answer.known ? answer.value : [`${name} cannot be checked: ${answer.why}`];
  });
  // Every machine reports the settings of the roles and databases.
  return [...releaseRefusals(view.members), ...new Set((await Promise.all(answers)).flat())];
}

export async function beginDrill(sites: Sites, force: boolean): Promise<void> {
  const { session, cluster, site } = sites;
  const { scope, terminal } = session;
  const { scope: name } = site.other;
  const check = async () => {
    const before = await cluster.read();
    if (roleAt(before) === 'drill') throw new CtlError('this site is in a drill already');
    const { status, own, other } = await exchange(sites);
    if (own.leads) throw new CtlError(`this is the primary site; run the drill at ${name}`);
    if (other === null || status.state !== 'streaming')
      throw new CtlError(`a drill begins while this site streams from ${name}, but ${status.why}`);
    refuseProblems(terminal, await machineObstacles(cluster.machine, before));
    return { before, heard: { other, otherWrites: true } };
  };
  const planned = await check();
  const lines = [
    `This is a drill: ${name} stays the primary site, and ${scope} archives no WAL and takes no backups.`,
    `Until it ends, ${scope} receives nothing from ${name}, and what you write here will be discarded.`,
    "Sessions here are read-only unless they opt in, so that production's applications pass over this site.",
    ...(await blockingLines(session)),
  ];
  const apply = async (): Promise<void> => {
    const { before, heard } = force ? planned : await check();
    const command = 'promote-cluster --drill';
    if (!(await takeTransition(sites, COMMANDS['begin-drill'], command, before, heard)))
      throw new CtlError("this site's role has changed meanwhile; see tenurectl doctor");
  };
  await changeRole(session, null, force, { lines, apply });
  terminal.say(
    "To write here, connect with PGOPTIONS='-c default_transaction_read_only=off', or set that for a test role.",
  );
  terminal.say('To end the drill, run here: tenurectl rejoin-site');
}
