/** What several panels derive from a member's status. */
import type { MemberStatus } from '../../protocol/cluster-status.ts';
import { label } from './format.ts';

export type Tone = 'good' | 'warning' | 'bad' | 'info' | 'neutral';

export function condition({ health, state, job }: MemberStatus): { tone: Tone; text: string } {
  if (state === 'unknown') return { tone: health.healthy ? 'warning' : 'bad', text: 'No answer' };
  if (!health.healthy) return { tone: job === null ? 'bad' : 'warning', text: label(state) };
  const normal = health.failureCount === 0 && (state === 'running' || state === 'streaming');
  return { tone: normal ? 'good' : 'warning', text: label(state) };
}

export function isSynchronous({ replication }: MemberStatus): boolean {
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
