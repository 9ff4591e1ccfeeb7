/** What the operator reads before confirming a recovery. Pure. */
import { formatLsn } from '../../core/model/lsn.ts';
import { openSwitch, pendingRequest } from '../../core/model/restore.ts';
import type { Settings } from '../../core/model/settings.ts';
import { isOpen } from '../../core/model/upgrade.ts';
import type { ArchiveFacts } from './archive.ts';
import type { Commit } from './local-wal.ts';
import { namesOf, positionText, type Situation, type Verdict } from './plan.ts';
import type { Data } from './report.ts';

export interface Plan extends Situation {
  readonly data: Data;
  /** Null: there is no restore_command. */
  readonly archive: ArchiveFacts | null;
  /** The last commit that the recovered cluster will have. Null: none is recent. */
  readonly commit: Commit | null;
  readonly verdict: Verdict;
  readonly settings: Pick<
    Settings,
    'paused' | 'synchronousModeStrict' | 'standbyCluster' | 'logicalSlots'
  >;
}

export function planText(plan: Plan): string {
  const { scope, own, survivors, lost } = plan;
  const machines = [
    ...survivors.map(({ name, address, former, data, witness }) => {
      const where = address === former ? address : `${former}, now ${address}`;
      if (witness) return `${name} (${where}): stays a witness`;
      const has =
        typeof data === 'string' ? `no usable data (${data})` : `WAL to ${positionText(data)}`;
      return `${name} (${where}): ${has}; becomes ${name === own.name ? 'the primary' : 'a standby'}`;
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

function losses({ own, verdict, commit, data, archive, keys }: Plan): string[] {
  const { holdsAll, why } = verdict;
  const end = commit === null ? formatLsn(data.lsn) : `${commit.time} (${formatLsn(commit.lsn)})`;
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
    ...(keys?.source === 'daemon'
      ? [
          "The join tokens, the list of removed machines, drains and unfinished procedures: no survivor has etcd's data.",
        ]
      : []),
  ];
}

function kept({ own, archive, keys }: Plan): string[] {
  const source = {
    etcd: `The settings, tokens, secrets and history, from etcd's data on ${keys?.holder}.`,
    copy: `The settings, tokens, secrets and history, from the copy that tenure-machine keeps on ${keys?.holder}.`,
    daemon: `The settings and API tokens, as the daemon of ${keys?.holder} last saved them.`,
  }[keys?.source ?? 'daemon'];
  if (archive?.commit)
    return [`The commits that only the archive has. ${own.name} replays them first.`, source];
  const more =
    archive === null
      ? ' There is no archive.'
      : archive.problem
        ? ''
        : ' The archive has no later commit.';
  return [`The data of ${own.name}.${more}`, source];
}

export function mayHaveConsumersAhead({ view, settings, verdict }: Plan): boolean {
  const hasSlots = view.status.logical !== undefined || (settings.logicalSlots ?? []).length > 0;
  return hasSlots && verdict.holdsAll !== 'yes';
}

function notes(plan: Plan): string[] {
  const { own, survivors, lost, view, settings } = plan;
  const { upgrade, procedure, drained } = view;
  const isAlone = survivors.every((one) => one.witness || one.name === own.name);
  const keeper = lost.find(({ name }) => isOpen(upgrade) && name === upgrade.keeper);
  return [
    settings.paused && 'The pause ends.',
    drained?.some(({ name }) => name === own.name) && `The drain of ${own.name} ends.`,
    isAlone &&
      (settings.synchronousModeStrict
        ? 'synchronous_mode_strict is on, so commits wait until a standby has joined.'
        : `Until a standby has joined, new commits are only on ${own.name}.`),
    keeper &&
      `The major upgrade cannot be rolled back, because ${keeper.name} kept the former data.`,
    pendingRequest(view.restore) && 'The pending restore in place is cancelled.',
    lost.some(({ name }) => name === openSwitch(view.restore)?.keepers[0]) &&
      'The restore in place cannot be rolled back, because a lost machine kept the abandoned data.',
    procedure && `An unfinished procedure stays open: ${procedure.command}`,
    mayHaveConsumersAhead(plan) && 'Logical consumers may have received commits that are lost.',
    lost.length > 0 &&
      'A lost machine that returns and reaches this cluster stops itself, and keeps its data.',
    lost.length > 0 &&
      `Lost machines that cannot reach it may run a SECOND PRIMARY, whose commits are lost. Make sure that ${namesOf(lost)} ${lost.length > 1 ? 'are' : 'is'} off.`,
  ].filter((line) => typeof line === 'string');
}
