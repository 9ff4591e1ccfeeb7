/** What several panels derive from a member's status. */
import type { MemberStatus } from '../../protocol/cluster-status.ts';
import { label } from './format.ts';

export type Tone = 'good' | 'warning' | 'bad' | 'info' | 'neutral';

export interface Mark {
  readonly tone: Tone;
  readonly text: string;
}

/** `health.healthy` alone stays true for two failed checks. */
export function isWorking({ health, state }: MemberStatus): boolean {
  return health.healthy && health.failureCount === 0 && state !== 'unknown';
}

export function roleLabel({ role, state }: MemberStatus): string {
  if (role === 'unknown') return 'Role unknown';
  if (state !== 'unknown') return label(role);
  // The status gives this role to a replaced primary, even if it was killed.
  return role === 'demoted' ? 'Former primary' : label(`last seen as ${role}`);
}

const DRAINED_TAGS = ['drained', 'nofailover', 'nosync', 'noloadbalance', 'nobackup'];

/** The tags, without those that a drain sets. */
export function ownTags({ tags, drained }: MemberStatus): [string, unknown][] {
  return Object.entries(tags).filter(([key]) => !drained || !DRAINED_TAGS.includes(key));
}

export function condition({ health, state, job, drained, replication }: MemberStatus): Mark {
  // A drained machine is meant to be switched off.
  if (drained && (state === 'unknown' || !health.healthy))
    return { tone: 'neutral', text: state === 'unknown' ? 'No answer' : label(state) };
  if (state === 'unknown') return { tone: health.healthy ? 'warning' : 'bad', text: 'No answer' };
  if (!health.healthy) return { tone: job === null ? 'bad' : 'warning', text: label(state) };
  // Such a standby still receives WAL, so its state is `streaming`.
  if (replication?.replayPaused) return { tone: 'warning', text: 'Replay paused' };
  const normal = health.failureCount === 0 && (state === 'running' || state === 'streaming');
  return { tone: normal ? 'good' : 'warning', text: label(state) };
}

/** What maintenance has done to a member, or has yet to do. */
export function maintenanceMarks({ drained, outdated, pendingRestart }: MemberStatus): Mark[] {
  const marks: Mark[] = [];
  if (drained) marks.push({ tone: 'info', text: 'Drained' });
  if (pendingRestart) marks.push({ tone: 'warning', text: 'Pending restart' });
  if (outdated === undefined) return marks;
  const { running, installed } = outdated;
  if (installed === null) marks.push({ tone: 'bad', text: 'Installation broken' });
  else if (installed === running) marks.push({ tone: 'warning', text: 'Runs replaced files' });
  else marks.push({ tone: 'warning', text: `Runs ${running}, ${installed} installed` });
  return marks;
}

/** The same as in protocol/cluster-status.ts, from which the dashboard may import only types. */
export function hasSynchronousState({ replication }: MemberStatus): boolean {
  return replication?.syncState === 'sync' || replication?.syncState === 'quorum';
}

export function address({ host, port }: MemberStatus): string {
  if (host === null) return 'address unknown';
  return port === null ? host : `${host.includes(':') ? `[${host}]` : host}:${port}`;
}

/** Null unless `apiUrl`, which any etcd client can write, is an HTTP address. */
export function dashboardUrl({ apiUrl }: MemberStatus): string | null {
  if (apiUrl === null || !URL.canParse(apiUrl)) return null;
  const { protocol, origin } = new URL(apiUrl);
  return protocol === 'http:' || protocol === 'https:' ? `${origin}/ui` : null;
}
