/** Decodes `tenure/procedure` and its heartbeat. */
import { parseJson } from '../../core/model/input-limits.ts';
import type { ClusterView } from '../../core/model/model.ts';
import type { ProcedureRecord } from '../../core/model/procedure.ts';
import type { KeyValue } from '../keyvalue.ts';
import type { Report } from './problems.ts';

const TEXTS = ['kind', 'title', 'command', 'startedAt', 'runner', 'progress'] as const;

export function decodeProcedure(
  kv: KeyValue | undefined,
  report: Report,
  heartbeat: KeyValue | undefined,
): Pick<ClusterView, 'procedure'> {
  if (kv === undefined) return {};
  const record = parseJson(kv.value) as Partial<ProcedureRecord> | null | undefined;
  if (TEXTS.some((field) => typeof record?.[field] !== 'string')) {
    report(kv.value, 'a maintenance procedure; delete the key to run another one');
    return {};
  }
  const revisions = { modRevision: kv.modRevision, heartbeat: heartbeat?.modRevision ?? null };
  return { procedure: { ...(record as ProcedureRecord), ...revisions } };
}
