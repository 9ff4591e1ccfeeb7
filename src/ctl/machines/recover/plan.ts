/** Decides whether this machine may recover the cluster, and whether it holds every acknowledged commit. Pure. */
import { isIP } from 'node:net';
import { serviceCommand } from '../../../base/system-commands.ts';
import { formatPosition, isAhead } from '../../../core/model/history.ts';
import type { ClusterView } from '../../../core/model/model.ts';
import { systemOf } from '../../../core/situation.ts';
import { holdText } from '../../../machines/recovery/hold.ts';
import {
  type KeptKeys,
  newestFirst,
  registryOf,
  viewOf,
} from '../../../machines/recovery/kept-keys.ts';
import type { Data, Moves, SurvivorReport } from '../../../machines/recovery/report.ts';
import { EMPTY_REGISTRY, isRemoved, type Registry, sha256 } from '../../../machines/registry.ts';
import type { ArchiveFacts } from './archive.ts';
import type { Answer } from './survey.ts';

export interface Survivor extends SurvivorReport {
  /** Where its tenure-machine answers now. */
  readonly contact: string;
}

export interface Situation {
  readonly scope: string;
  readonly answers: readonly Answer[];
  readonly own: Survivor;
  /** In the order of their names. */
  readonly survivors: readonly Survivor[];
  readonly lost: readonly { id: string; name: string; address: string; witness: boolean }[];
  /** The newest that any survivor has. */
  readonly keys: (KeptKeys & { readonly holder: string }) | undefined;
  readonly view: ClusterView;
  readonly registry: Registry;
}

export const namesOf = (machines: readonly { readonly name: string }[]): string =>
  new Intl.ListFormat('en-GB').format(machines.map(({ name }) => name).sort());

/** @param answers this machine's comes first */
export function situationOf(scope: string, answers: readonly Answer[]): Situation {
  const all = answers.flatMap(({ report, address }) =>
    report ? [{ ...report, contact: address }] : [],
  );
  const [own] = all;
  if (own === undefined) throw new RangeError("this machine's report is missing");
  const [keys] = all
    .flatMap((one) => (one.keys ? [{ ...one.keys, holder: one.name }] : []))
    .sort(newestFirst);
  const listed = registryOf(scope, keys?.values ?? {});
  const registry = listed ?? EMPTY_REGISTRY;
  const survivors = all
    .filter(({ request }) => !isRemoved(registry, request))
    .filter((one, index, list) => list.findIndex(({ name }) => name === one.name) === index)
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  const lost = listed
    ? listed.machines.filter(({ name }) => !survivors.some((one) => one.name === name))
    : own.peers
        .filter((address) => !survivors.some(({ former }) => former === address))
        .map((address) => ({ name: address, address, witness: false, request: '' }));
  return {
    scope,
    answers,
    own,
    survivors,
    keys,
    registry,
    lost: lost.map(({ name, address, witness, request }) => ({
      id: sha256(request),
      name,
      address,
      witness,
    })),
    view: viewOf(scope, keys?.values ?? {}),
  };
}

/** The reasons to change nothing. Each names what to do instead. */
export function recoveryProblems(situation: Situation, moves: Moves): string[] {
  const { answers, own, survivors, registry } = situation;
  const nameOf = ({ report, address }: Answer): string => report?.name ?? address;
  const other = survivors.find(
    ({ hold }) => hold?.by !== own.name && survivors.some(({ name }) => name === hold?.by),
  );
  if (other?.hold) return [holdText(other.hold)];
  const quorum = answers.find(({ hasQuorum }) => hasQuorum);
  if (quorum !== undefined)
    return [
      `etcd on ${nameOf(quorum)} has a quorum. Use tenurectl member remove for a lost machine, member set-address for a new address, and failover if no primary is elected`,
    ];
  if (isRemoved(registry, own.request))
    return [`${own.name} was removed from the cluster; run this on ${namesOf(registry.machines)}`];
  // The quorum may return with these disks.
  const disks = survivors.flatMap(({ name, diskProblem }) =>
    diskProblem ? `on ${name}, ${diskProblem}` : [],
  );
  if (disks.length > 0) return disks;
  const running = answers.flatMap((one) => {
    if (one.isPrimary)
      return `${nameOf(one)} still runs as the primary. It stops within ttl (30 s) of the loss of the quorum. With failsafe_mode run ${serviceCommand('stop', 'tenure@main')} there, and in a pause pg_ctl stop`;
    if (one.failure === null) return [];
    return `a machine of the cluster runs at ${one.address}, but its tenure-machine gives no report (${one.failure}). Install this version of Tenure there and restart tenure-machine, or switch that machine off`;
  });
  return [...new Set(running), ...addressProblems(situation, moves), ...dataProblems(situation)];
}

function addressProblems({ survivors }: Situation, moves: Moves): string[] {
  const absent = moves.filter(({ name }) => !survivors.some((one) => one.name === name));
  return [
    ...absent.map(
      ({ name, address }) =>
        `no machine ${name} answers at ${address}; check its tenure-machine, or leave it out if it is lost`,
    ),
    ...survivors.flatMap(({ name, address, former, hasAddress }) => {
      if (isIP(address) !== isIP(former)) return `${name} cannot change between IPv4 and IPv6`;
      if (survivors.some((one) => one.address === address && one.name < name))
        return `two machines would have the address ${address}`;
      return hasAddress
        ? []
        : `${address} is not an address of ${name}; give all new addresses with --address NAME=IP,NAME=IP`;
    }),
  ];
}

export const hasAbandonedData = ({ restore }: ClusterView, { system, timeline }: Data): boolean =>
  restore?.last?.system === system && timeline < restore.last.timeline;

/** The survivors with usable data. During a major upgrade, those with the current version if there are any. */
function candidatesOf({ survivors, view }: Situation): { name: string; data: Data }[] {
  const all = survivors.flatMap(({ name, data }) =>
    typeof data === 'string' ? [] : [{ name, data }],
  );
  const current = all.filter(({ data }) => data.system === systemOf(view));
  return current.length > 0 ? current : all;
}

function dataProblems(situation: Situation): string[] {
  const { own, keys } = situation;
  const candidates = candidatesOf(situation);
  const leading = candidates.filter(
    (one) => !candidates.some(({ data }) => isAhead(data, one.data)),
  );
  const [best] = leading;
  if (best === undefined)
    return [
      `no machine that answers has usable data (${own.name}: ${own.data}). Bring a database machine back, or restore a backup with tenurectl init --restore-from`,
    ];
  if (!leading.some(({ name }) => name === own.name))
    return [`${best.name} has the most WAL (${formatPosition(best.data)}); run this command there`];
  return keys
    ? []
    : [
        `no machine that answers has the cluster's settings; write them as JSON to patroni.dynamic.json in the data directory of ${own.name}`,
      ];
}

export interface Verdict {
  /** `unless-continued`: true of the last state that the survivors saw, which the lost machines may have left. */
  readonly holdsAll: 'yes' | 'unless-continued' | 'unknown';
  readonly why: string;
}

/** A survivor cannot tell whether it was cut off before the others were lost, so `/sync` alone proves nothing. */
export function verdictOf(situation: Situation, archive: ArchiveFacts | null): Verdict {
  const { own, survivors, lost, view, keys } = situation;
  const candidates = candidatesOf(situation);
  const hasData = (name: string | null | undefined): boolean =>
    candidates.some((one) => one.name === name);
  const unknown = (why: string): Verdict => ({ holdsAll: 'unknown', why });
  if (typeof own.data === 'string' || own.data.system !== (systemOf(view) ?? own.data.system))
    return unknown('its data are from the other side of a major upgrade');
  if (hasAbandonedData(view, own.data))
    return unknown('it has the data that a restore in place has abandoned');
  if (archive?.commit || archive?.hasMore)
    return unknown('the archive shows that the cluster went on without it');
  if ([...lost, ...survivors].every(({ name, witness }) => witness || hasData(name)))
    return { holdsAll: 'yes', why: 'no database machine is lost, and none has more WAL' };
  if (archive !== null && archive.timeline > own.data.timeline)
    return unknown('the archive has a later timeline');
  if (keys?.source !== 'etcd')
    return unknown("no survivor has etcd's record of the synchronous standbys");
  const { sync, elected } = view;
  const leader = elected?.name ?? sync?.leader;
  if (hasData(leader)) return { holdsAll: 'unless-continued', why: `${leader} was the primary` };
  if (!sync?.standbys.length || sync.leader !== leader)
    return unknown('commits waited for no standby');
  const named = (names: readonly string[]): string => namesOf(names.map((name) => ({ name })));
  const present = sync.standbys.filter(hasData);
  // Any quorum + 1 of the standbys include one that has confirmed a given commit.
  if (present.length > sync.quorum)
    return { holdsAll: 'unless-continued', why: `every commit waited for ${present.join(' or ')}` };
  return unknown(
    `${named(sync.standbys.filter((name) => !hasData(name)))} could confirm commits without it`,
  );
}
