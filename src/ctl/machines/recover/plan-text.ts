/** What the operator reads before confirming a recovery. Pure. */

import { formatPosition } from '../../../core/model/history.ts';
import { formatLsn } from '../../../core/model/lsn.ts';
import { pendingRequest } from '../../../core/model/restore.ts';
import type { Settings } from '../../../core/model/settings.ts';
import type { Commit } from '../../../machines/recovery/local-wal.ts';
import type { Data } from '../../../machines/recovery/report.ts';
import { COMMANDS, unfinished } from '../../../machines/rotation/record.ts';
import type { RecoverOptions } from '../arguments.ts';
import { type ArchiveFacts, PROBED_SEGMENTS } from './archive.ts';
import { endsProcedure, endsRestore, endsUpgrade, newUpgrade } from './open-changes.ts';
import type { SiteVerdict } from './other-site.ts';
import { hasAbandonedData, namesOf, type Situation, type Verdict } from './plan.ts';

export interface Plan extends Situation {
  readonly data: Data;
  /** Null: the settings name none. */
  readonly archive: ArchiveFacts | null;
  /** The last commit that the recovered cluster will have. Null: none is recent. */
  readonly commit: Commit | null;
  readonly verdict: Verdict;
  /** Absent: there is no other site, or this is the standby site. */
  readonly otherSite?: SiteVerdict | undefined;
  readonly settings: Pick<
    Settings,
    'paused' | 'synchronousModeStrict' | 'standbyCluster' | 'logicalSlots'
  >;
}

/** What decides whether a recovery may give up commits. */
export interface Evidence extends Pick<Plan, 'data' | 'archive' | 'commit' | 'otherSite'> {
  readonly own: { readonly name: string };
  readonly verdict: Pick<Verdict, 'holdsAll'>;
}

export function planText(plan: Plan): string {
  const { scope, own, survivors, lost } = plan;
  const leader = plan.settings.standbyCluster ? 'the standby leader' : 'the primary';
  const machines = [
    ...survivors.map(({ name, address, former, data, witness }) => {
      const where = address === former ? address : `${former}, now ${address}`;
      if (witness) return `${name} (${where}): stays a witness`;
      const has =
        typeof data === 'string' ? `no usable data (${data})` : `WAL to ${formatPosition(data)}`;
      return `${name} (${where}): ${has}; becomes ${name === own.name ? leader : 'a standby'}`;
    }),
    ...lost.map(
      ({ name, address }) => `${name} (${address}): no answer; is removed from the cluster`,
    ),
  ];
  const sections: [string, string[]][] = [
    [`etcd of cluster ${scope} has no quorum, and no primary answers.`, machines.sort()],
    ['What will be lost:', losses(plan)],
    ['What is kept:', kept(plan)],
    ['Note:', notes(plan)],
  ];
  return sections
    .filter(([, lines]) => lines.length > 0)
    .map(([title, lines]) => `${[title, ...lines].join('\n  ')}\n`)
    .join('\n');
}

const endText = ({ commit, data }: Evidence): string =>
  commit === null ? formatLsn(data.lsn) : `${commit.time} (${formatLsn(commit.lsn)})`;

function losses(plan: Plan): string[] {
  const { own, verdict, archive, keys } = plan;
  const { holdsAll, why } = verdict;
  const end = endText(plan);
  const site = siteAtRisk(plan);
  const restore = archive?.listing?.restore;
  const commits = {
    yes: [`No commit. ${own.name} is known to hold every acknowledged commit: ${why}.`],
    'unless-continued': [
      `Any commit after ${end}.`,
      `${own.name} holds every acknowledged commit, unless the lost machines went on without it: when etcd last worked here, ${why}.`,
    ],
    unknown: [
      `Any commit after ${end}.`,
      `${own.name} is NOT known to hold every acknowledged commit: ${why}.`,
    ],
  }[holdsAll];
  return [
    ...commits,
    ...(archive?.problem ? [`The archive ${archive.problem}.`] : []),
    ...(site
      ? [
          `Any later commit at the site ${site.name}, which ${site.why}. It discards them when it follows the recovered cluster.`,
        ]
      : []),
    ...(restore ? [`The later commits that a restore would keep: it reaches ${restore.end}.`] : []),
    ...(holdsAll === 'yes'
      ? []
      : [
          `Any change of settings, tokens, secrets or Tenure's passwords that ${keys?.holder} missed. Revoked ones are then valid again.`,
        ]),
    ...(keys?.source === 'daemon'
      ? [
          "The join tokens, the list of removed machines, drains and unfinished procedures: no survivor has etcd's data.",
        ]
      : []),
  ];
}

function kept(plan: Plan): string[] {
  const { own, archive, keys } = plan;
  const source = {
    etcd: `The settings, tokens, secrets and failover history, from etcd's data on ${keys?.holder}.`,
    copy: `The settings, tokens, secrets and failover history, from the copy that tenure-machine keeps on ${keys?.holder}.`,
    daemon: `The settings and API tokens, as the daemon of ${keys?.holder} last saved them.`,
  }[keys?.source ?? 'daemon'];
  if (archive?.commit)
    return [
      `The commits that only the archive has${archive.problem ? `, up to ${endText(plan)}` : ''}. ${own.name} replays them first.`,
      source,
    ];
  return [`The data of ${own.name}.${archive?.problem ? '' : ` ${nothingLater(plan)}`}`, source];
}

/** Says what was read, because the settings that name the archive may be old. */
function nothingLater({ archive, keys, otherSite }: Plan): string {
  if (otherSite?.kind === 'replaced')
    return `The archive is now that of ${otherSite.name}, and is not replayed.`;
  if (archive === null) return `The settings on ${keys?.holder} name no archive.`;
  if (archive.listing === null) return 'restore_command finds no later commit.';
  const { title, lastSegment } = archive.listing;
  const end = lastSegment === '' ? 'has no WAL' : `ends with ${lastSegment}`;
  return `The archive has no later commit: ${title} ${end}.`;
}

/** Why the archive keeps the plan from being carried out without `--ignore-archive`, and the ways on. */
export function archiveRefusal(plan: Evidence): string | null {
  const { archive, verdict, own } = plan;
  if (!archive?.problem || verdict.holdsAll === 'yes') return null;
  const restore = archive.listing?.restore;
  const better = restore
    ? `A restore reaches ${restore.end}: run ${restore.command} on a new machine`
    : archive.listing && archive.hasMore
      ? 'No backup in it restores them. Put back what is missing, if you have it'
      : 'Mount or repair it, or restore it on a new machine with tenurectl init --restore-from';
  return `the archive ${archive.problem}, so it may have commits that ${own.name} cannot replay. ${better}. To give up every commit after ${endText(plan)} instead, add --ignore-archive`;
}

/** The other site, if it may have commits that the recovered cluster will lack. */
function siteAtRisk({ otherSite, verdict }: Evidence): SiteVerdict | null {
  const mayHaveMore = otherSite?.kind === 'has-more' || otherSite?.kind === 'unknown';
  return mayHaveMore && verdict.holdsAll !== 'yes' ? otherSite : null;
}

/** Why the other site keeps the plan from being carried out without `--ignore-other-site`, and the ways on. */
export function siteRefusal(plan: Evidence): string | null {
  const site = siteAtRisk(plan);
  if (site === null) return null;
  const better =
    site.kind === 'has-more'
      ? 'To keep them, run tenurectl promote-cluster there, and then this command again'
      : 'Bring it back, and run this command again';
  return `the site ${site.name} ${site.why}, so it may have commits that ${plan.own.name} lacks, and would discard them after a recovery. ${better}. To give up every commit after ${endText(plan)} instead, add --ignore-other-site`;
}

export function evidenceRefusals(
  evidence: Evidence,
  { ignoreArchive, ignoreOtherSite }: Pick<RecoverOptions, 'ignoreArchive' | 'ignoreOtherSite'>,
): string[] {
  return [
    !ignoreArchive && archiveRefusal(evidence),
    !ignoreOtherSite && siteRefusal(evidence),
  ].filter((one) => typeof one === 'string');
}

function siteNotes({ otherSite: site, scope }: Plan): string[] {
  if (site?.kind === 'nothing-more') return [`The site ${site.name} ${site.why}.`];
  if (site?.kind !== 'replaced') return [];
  return [
    `The site ${site.name} ${site.why}. ${scope} comes back as a standby site that accepts no writes, and keeps its data until you run tenurectl rejoin-site.`,
  ];
}

export function mayHaveConsumersAhead({ view, settings, verdict }: Plan): boolean {
  const hasSlots = view.status.logical !== undefined || (settings.logicalSlots ?? []).length > 0;
  return hasSlots && verdict.holdsAll !== 'yes';
}

function slotNotes({ view: { status }, own }: Plan): string[] {
  const { primary, otherSlots = [], consumerSlots = [] } = status.logical ?? {};
  return otherSlots
    .filter((name) => primary !== own.name && !consumerSlots.includes(name))
    .map((name) => `The logical slot ${name} is lost, and its consumer needs a new snapshot.`);
}

function notes(plan: Plan): string[] {
  const { own, survivors, lost, view, settings, archive, verdict, keys, registry, data } = plan;
  const { upgrade, procedure, drained } = view;
  const rotation = unfinished(registry.rotation);
  const mayBeOld = verdict.holdsAll !== 'yes' && !archive?.problem;
  const isAlone = survivors.every((one) => one.witness || one.name === own.name);
  return [
    ...siteNotes(plan),
    settings.paused && 'The pause ends.',
    drained?.some(({ name }) => name === own.name) && `The drain of ${own.name} ends.`,
    isAlone &&
      !settings.standbyCluster &&
      (settings.synchronousModeStrict
        ? 'synchronous_mode_strict is on, so commits wait until a standby has joined.'
        : `Until a standby has joined, new commits are only on ${own.name}.`),
    mayBeOld &&
      `If backups were turned on or moved while ${keys?.holder} was off or cut off, that repository may have later commits: compare with tenurectl init --restore-from PLACE --dry-run on a new machine.`,
    mayBeOld &&
      archive?.listing === null &&
      `restore_command cannot list the archive. Check that it has no WAL after a gap of more than ${PROBED_SEGMENTS} files.`,
    endsUpgrade(plan) &&
      (newUpgrade(plan)
        ? `The major upgrade is finished, and cannot be rolled back: ${upgrade?.keeper} kept the former data.`
        : `The major upgrade or its rollback is given up; the cluster keeps the version of ${own.name}.`),
    pendingRequest(view.restore) && 'The pending restore in place is cancelled.',
    endsRestore(plan) &&
      !hasAbandonedData(view, data) &&
      'The restore in place is finished, and cannot be rolled back: a lost machine kept the abandoned data.',
    procedure && !endsProcedure(plan) && `An unfinished procedure stays open: ${procedure.command}`,
    rotation && `A rotation stays unfinished; complete it first, with ${COMMANDS[rotation]}.`,
    ...slotNotes(plan),
    mayHaveConsumersAhead(plan) && 'Logical consumers may have received commits that are lost.',
    lost.length > 0 &&
      'A lost machine that returns and reaches this cluster stops itself, and keeps its data.',
    lost.length > 0 &&
      `Lost machines that cannot reach it may run a SECOND PRIMARY, whose commits are lost. Make sure that ${namesOf(lost)} ${lost.length > 1 ? 'are' : 'is'} off.`,
  ].filter((line) => typeof line === 'string');
}
