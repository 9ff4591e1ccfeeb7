/** What a machine tells `tenurectl adopt`: which daemon it runs, and what that daemon answers to a load balancer. */

import * as z from 'zod';
import { decodeJson } from '../../base/json-file.ts';
import type { Config } from '../../config/config.ts';
import { machineRequest, noBody } from '../protocol.ts';
import { daemonConfig } from '../recovery/local-server.ts';
import { Refusal } from '../registry.ts';
import { type Machine, readDocument } from '../settings.ts';
import { processesOf } from '../system/processes.ts';
import { formerManages, readFormerRecord } from './files.ts';
import { askDaemon, FormerDaemon, memberStatusSchema } from './former.ts';

const healthSchema = z.object({
  role: z.enum(['primary', 'standby', 'not running']),
  /** It holds the leader key, and `/primary` answers 200. */
  leads: z.boolean(),
  paused: z.boolean(),
});

const reportSchema = z.object({
  daemon: z.enum(['former', 'new']),
  /** Null: that daemon does not answer. */
  health: healthSchema.nullable(),
  /** It streams with that daemon's replication role, or is not meant to stream. */
  streams: z.boolean(),
  /** Why the new daemon could not take over. */
  obstacle: z.string().nullable(),
  /** The failed duties of tenure-machine. */
  problems: z.array(z.string()),
});

export type Health = z.infer<typeof healthSchema>;
export type Report = z.infer<typeof reportSchema>;

/** Asks at the REST address of `config`. Null: no answer. */
export async function healthOf(
  config: Config,
): Promise<(Health & { hasReadStore: boolean }) | null> {
  const answer = await askDaemon(config, 'primary').catch(() => null);
  const body = decodeJson(answer?.text, memberStatusSchema);
  if (body === undefined) return null;
  const running = /^(primary|master)$/.test(body.role) ? 'primary' : 'standby';
  const role = body.state === 'running' ? running : 'not running';
  return {
    role,
    leads: answer?.status === 200 && role === 'primary' && !body.cluster_unlocked,
    paused: body.pause,
    hasReadStore: body.dcs_last_seen !== 0,
  };
}

export async function adoptionReport(machine: Machine): Promise<Omit<Report, 'problems'>> {
  const { layout, cluster } = machine;
  const record = await readFormerRecord(layout);
  if (record === null) throw new Refusal('no adoption is open on this machine');
  const former = new FormerDaemon(record);
  const daemon = formerManages(layout) ? 'former' : 'new';
  const { postgresql, tags } = former.config;
  const role =
    daemon === 'new' ? cluster.roles.replication : postgresql.authentication.replication.username;
  const isClosed =
    daemon === 'new' && !(await readDocument(layout.tenure))?.hasIn(['tenure', 'read_only_api']);
  const sql = await former.sql();
  const [health, [receiver], obstacle] = await Promise.all([
    healthOf(isClosed ? daemonConfig(layout) : former.config),
    sql("SELECT conninfo FROM pg_stat_wal_receiver WHERE status = 'streaming'").catch(() => []),
    daemon === 'former' ? obstacleOf(machine, former, record.digest) : null,
  ]);
  const streams = tags.nostream === true || String(receiver?.[0]).includes(`user=${role} `);
  return { daemon, health, streams, obstacle };
}

export async function obstacleOf(
  { layout, first }: Machine,
  former: FormerDaemon,
  digest: string,
): Promise<string | null> {
  const again = `run tenurectl ${first ? 'init' : 'join'} --adopt there again`;
  if (processesOf(layout, 'tenure').length === 0) return `tenure@main does not run; ${again}`;
  const dynamic = await former.dynamic().catch(() => null);
  if (dynamic === null) return `${former.former.unit} does not show its configuration`;
  return (await former.digest(dynamic)) === digest
    ? null
    : `the former configuration or pg_hba.conf has changed since the machine joined; ${again}`;
}

export const ADOPTION = machineRequest('/adoption', noBody, reportSchema, 15_000);
