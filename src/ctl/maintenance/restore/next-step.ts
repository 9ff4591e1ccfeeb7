/** Decides the command's next step in a restore in place. It requests each stage, and checks the daemons' results. Pure. */

import {
  commandFor,
  isConfirmed,
  openSwitch,
  pendingRequest,
  RESTORE_COMMAND,
  type RestoreRecord,
  type RestoreRequest,
  type RestoreSwitch,
} from '../../../core/model/restore.ts';
import { liveMember, whyUnready } from '../../../procedures/members.ts';
import type { Step } from '../../../procedures/procedure.ts';
import { otherSiteNotes } from '../../sites/other-site.ts';
import { abandon, wait } from '../record-steps.ts';
import type { Facts } from '../upgrade/facts.ts';
import { backupLine, waitForBackup, waitForClone, waitForJob } from '../upgrade/waits.ts';
import type { InPlaceOptions } from './arguments.ts';
import { NO_KEEPER, remainingKeepers, warningLine } from './plan.ts';

export interface Write {
  readonly record: RestoreRecord;
  readonly modRevision: number;
}

export type RestoreStep = Step<null, Write>;

const SUPERSEDED = abandon('another command has changed or cancelled the restore');

function write({ view: { restore } }: Facts, why: string, change: RestoreRecord): RestoreStep {
  const record = { request: restore?.request, last: restore?.last, ...change };
  return { kind: 'act', why, action: { record, modRevision: restore?.modRevision ?? 0 } };
}

/** The wait has no timeout while the daemon answers, because the daemon gives up by itself when its work stalls. */
function waitForDaemon(facts: Facts, name: string, why: string): RestoreStep {
  return liveMember(facts, name)?.error === null
    ? { kind: 'wait', why, unlimited: true }
    : wait(`Waiting for ${name}, which does not answer`);
}

/**
 * Requests the preview, and waits until it runs.
 * @param replaces the id of the request that was in etcd when the plan was made. If the command continues an earlier
 * one, this is the id of `planned`.
 */
export function previewStep(
  facts: Facts,
  planned: RestoreRequest,
  replaces: string | undefined,
  { force, preview }: Pick<InPlaceOptions, 'force' | 'preview'>,
): RestoreStep {
  const { restore } = facts.view;
  const request = restore?.request;
  if (request?.id !== planned.id)
    return request?.id !== replaces || isConfirmed(request) || openSwitch(restore)
      ? SUPERSEDED
      : write(facts, 'Requesting the restore', { request: planned });
  const { source, phase, point, progress, psql, lastTransaction, warnings = [], error } = request;
  const detail = progress === undefined ? '' : `: ${progress}`;
  if (phase === 'failed')
    return abandon(`the restore on ${source} failed, and the cluster is unchanged: ${error}`);
  if (phase === 'restoring' || liveMember(facts, source)?.error !== null)
    return waitForDaemon(facts, source, `Restoring on ${source}${detail}`);
  if (psql === undefined) return wait(`Starting the preview on ${source}${detail}`);
  if (liveMember(facts, source)?.live.state !== 'running')
    return waitForJob(facts, source, `Waiting for PostgreSQL on ${source}`);
  const lines = [
    `${source} has the data of ${point?.text}.`,
    ...(lastTransaction ? [`The last restored transaction ended at ${lastTransaction}.`] : []),
    // Without --preview the plan of the switch follows, which shows these warnings itself.
    ...(preview ? warnings.map(warningLine) : []),
  ];
  const hints = [
    `To query them, run this on ${source}:`,
    `  ${psql}`,
    `To switch to them later, run: ${RESTORE_COMMAND}`,
    'Add another target to restore again, or --cancel to delete the preview.',
  ];
  const switchesAtOnce = force && !preview;
  return { kind: 'done', why: [...lines, ...(switchesAtOnce ? [] : hints)].join('\n') };
}

/**
 * Writes a confirmed request once, and follows it.
 * @param found the record that the operator's plan was made from
 */
export function switchStep(
  facts: Facts,
  planned: RestoreRequest,
  found: RestoreRecord | undefined,
): RestoreStep {
  const { request, last } = facts.view.restore ?? {};
  if (last?.id === planned.id) return followSwitch(facts, last);
  if (request?.id !== planned.id) {
    const isAsFound =
      request?.id === found?.request?.id &&
      last?.id === found?.last?.id &&
      last?.finished === found?.last?.finished;
    return isAsFound ? write(facts, 'Requesting the switch', { request: planned }) : SUPERSEDED;
  }
  const { phase, source, error } = request;
  if (phase === 'confirmed') return waitForDaemon(facts, source, `Preparing the data on ${source}`);
  if (phase !== 'prepared')
    return abandon(
      `the cluster was not switched: ${error}. To try again, run: ${commandFor(request)}`,
    );
  if (facts.leader === null) return wait('Waiting, because the cluster has no leader');
  return wait(`Stopping the primary ${facts.leader.name}`);
}

export function followSwitch(facts: Facts, { id }: Pick<RestoreSwitch, 'id'>): RestoreStep {
  const last = facts.view.restore?.last;
  if (last?.id !== id) return SUPERSEDED;
  const { source, point, served, at, warnings = [] } = last;
  if (!served && liveMember(facts, source)?.error === null)
    return waitForJob(facts, source, `Starting ${source} as the primary`);
  // The source's daemon restarts with the new data, and keeps the leader key meanwhile.
  if (!served && facts.leader?.name === source) return wait(`Starting ${source} as the primary`);
  if (facts.leader === null && point !== null)
    return wait(`Waiting for a primary; if none returns, run ${RESTORE_COMMAND} --rollback`);
  const waiting = waitForMembers(facts, last) ?? waitForBackup(facts, at);
  if (waiting !== null) return waiting;
  const lines = [
    `the cluster has the data ${point ? `of ${point.text}` : 'from before the restore'}.`,
    ...memberLines(facts, last),
    backupLine(facts),
    ...otherSiteNotes(facts.view, 'restore').map((text) => `Note: ${text}.`),
    ...keeperLines(facts, last),
    ...warnings.map(warningLine),
  ];
  return { kind: 'done', why: lines.join('\n') };
}

function* keeperLines(facts: Facts, last: RestoreSwitch): Generator<string> {
  const keepers = remainingKeepers(facts, last);
  const [first = ''] = last.keepers;
  yield keepers.length > 0
    ? `The abandoned data are on ${keepers.join(', ')}. To delete them, run: ${RESTORE_COMMAND} --finish`
    : `${NO_KEEPER} To end the restore, run: ${RESTORE_COMMAND} --finish`;
  if (last.point === null || !keepers.includes(first)) return;
  const start = liveMember(facts, first) === null ? `start ${first} and ` : '';
  yield `To return to them, ${start}run: ${RESTORE_COMMAND} --rollback`;
}

function standbysNotWaiting({ members, leader }: Facts, last: RestoreSwitch): Facts['members'] {
  const waiting = last.finished ? [] : last.waiting;
  return members.filter((member) => member !== leader && !waiting.includes(member.name));
}

function waitForMembers(facts: Facts, last: RestoreSwitch): RestoreStep | null {
  const { leader, view } = facts;
  const why = leader === null ? 'the cluster has no leader' : whyUnready(facts, leader.name);
  if (why !== null) return wait(`Waiting for the primary: ${why}`);
  const standbys = standbysNotWaiting(facts, last);
  const pending = standbys.filter(
    ({ name, live, error }) =>
      error === null && (whyUnready(facts, name) !== null || (live.timeline ?? 0) < last.timeline),
  );
  const rewound = pending.find(({ name }) => last.rewinds?.includes(name));
  if (rewound !== undefined) return waitForClone(facts, rewound.name, 'Rewinding');
  if (pending[0] !== undefined) return waitForClone(facts, pending[0].name);
  // Either the unresponsive standby's daemon is restarting, or its member key will expire.
  const unresponsive = standbys.find(({ error }) => error !== null);
  if (unresponsive !== undefined) return wait(`Waiting for the daemon of ${unresponsive.name}`);
  const canConfirm = standbys.some(
    ({ tags }) => !tags.nosync && !tags.nostream && !tags.replicatefrom,
  );
  return canConfirm && view.sync?.standbys.length === 0
    ? wait('Waiting for a synchronous standby')
    : null;
}

function* memberLines(facts: Facts, last: RestoreSwitch): Generator<string> {
  const standbys = standbysNotWaiting(facts, last).map(({ name }) => name);
  const followed = standbys.length > 0 ? `followed by ${standbys.join(', ')}` : 'without a standby';
  yield `${facts.leader?.name} is the primary, ${followed}.`;
  if (!last.finished) for (const name of last.waiting) yield `${name} is cloned after --finish.`;
}

export function finishStep(facts: Facts, id: string): RestoreStep {
  const { restore } = facts.view;
  const last = restore?.last;
  if (last?.id !== id || (!last.finished && pendingRequest(restore))) return SUPERSEDED;
  if (!last.finished)
    return write(facts, 'Requesting the finish', { last: { ...last, finished: true } });
  const deleting = last.keepers.find((name) => liveMember(facts, name) !== null);
  if (deleting !== undefined) return wait(`Deleting the abandoned data on ${deleting}`);
  const lines = [
    'the restore is finished.',
    ...memberLines(facts, last),
    ...remainingKeepers(facts, last).map(
      (name) => `${name} is absent, and deletes the abandoned data when it returns.`,
    ),
  ];
  return waitForMembers(facts, last) ?? { kind: 'done', why: lines.join('\n') };
}

export function cancelStep(facts: Facts, { id, source, point }: RestoreRequest): RestoreStep {
  const { request, last } = facts.view.restore ?? {};
  if (request?.id === id) return write(facts, 'Cancelling', { request: undefined });
  if (last?.id === id)
    return abandon(`the cluster has already switched; follow that with ${commandFor(last)}`);
  if (request !== undefined) return SUPERSEDED;
  const copy = point === null ? '' : ` ${source} will delete the restored copy.`;
  return { kind: 'done', why: `the cluster is unchanged.${copy}` };
}
