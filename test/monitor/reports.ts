/** Reports of the cluster in test/api/snapshots.ts: n1 leads, n2 and n3 stream, n3 is synchronous. */
import { patroniBody } from '../../src/api/patroni.ts';
import { type MonitorFields, parseReport, type Report } from '../../src/monitor/report.ts';
import type { SenderStatistics, Statistics } from '../../src/protocol/statistics.ts';
import { primary, primarySql, replica } from '../api/snapshots.ts';

export const END = primarySql().currentLsn ?? 0;
export const NO_FAILOVERS = { records: [], totals: { failovers: 0, switchovers: 0 } };

export const sender = (name: string, change: Partial<SenderStatistics> = {}): SenderStatistics => ({
  name,
  syncState: name === 'n3' ? 'sync' : 'async',
  sentLsn: END,
  writeLsn: END,
  flushLsn: END,
  replayLsn: END,
  replayLagSeconds: null,
  ...change,
});

export const statistics = (name: string, change: Partial<Statistics> = {}): Statistics => ({
  ...(name === 'n1'
    ? { inRecovery: false, receiveLsn: null, receiver: null, senders: [sender('n2'), sender('n3')] }
    : {
        inRecovery: true,
        receiveLsn: END,
        receiver: { host: '127.0.0.1', port: 5601 },
        senders: [],
      }),
  time: '2026-11-20T11:37:01.000Z',
  lsn: END,
  replayPaused: false,
  replayBlocked: false,
  commitWaitMs: null,
  archiveProblems: [],
  replicationLimits: { maxSenders: 10, maxSlots: 10, senders: [] },
  clients: { count: 0, oldest: null },
  connections: { used: 1, max: 100, byState: { active: 1 } },
  slots: [],
  archive: {
    state: 'off',
    pendingFiles: null,
    lastArchivedWal: null,
    lastArchivedAt: null,
    lastFailedWal: null,
  },
  walDisk: null,
  ...change,
});

export function reportText(name: string, change: Partial<Statistics> = {}): string {
  const monitor: MonitorFields = {
    ageMs: 0,
    statistics: statistics(name, change),
    problem: null,
    job: null,
    decisions: [],
  };
  return JSON.stringify({ ...patroniBody(name === 'n1' ? primary() : replica({ name })), monitor });
}

export const report = (name: string, change: Partial<Statistics> = {}): Report =>
  parseReport({ scope: 'bench', name }, reportText(name, change));
