/** What a site answers when the other one asks. */

import { readFile } from 'node:fs/promises';
import * as z from 'zod';
import { clock, within } from '../../base/clock.ts';
import { FLAGS_FOR_OLDEST_PEER, THIS_RELEASE } from '../../base/version.ts';
import { recordedTimeline } from '../../core/timeline/reservations.ts';
import { parseHistory } from '../../postgres/wal/history.ts';
import type { Snapshot } from '../cluster.ts';
import { localSql } from '../postgres/sql.ts';
import { acceptedAnswer, releaseSchema } from '../protocol.ts';
import { type Registry, sha256 } from '../registry.ts';
import { readLocalSecrets } from '../secrets/files.ts';
import { secretsSchema, versionOf } from '../secrets/secrets.ts';
import { type Machine, passwordsSchema } from '../settings.ts';
import { certificatesIn, generationOf } from '../tls/authority-files.ts';
import { type Description, descriptionSchema, mayHavePrimary } from './record.ts';
import { stateIn } from './role-store.ts';
import { type Claim, claimOf, offersSecrets, ROLES } from './roles.ts';
import { sharedSettings } from './settings.ts';

const QUERY_MS = 2000;
/** A heartbeat from one site would hide the silence of the other. */
const OWN_SECRETS = ['notify-heartbeat'];

/** The leader's PostgreSQL. Times are in epoch ms. */
const serverSchema = z.object({
  name: z.string(),
  inRecovery: z.boolean(),
  system: z.string(),
  version: z.int(),
  /** The server's clock. It is read before `lsn`, so every commit until this time lies before that position. */
  now: z.number(),
  /** The end of the WAL that a primary has written, or that a standby has received. */
  lsn: z.number(),
  /** Where the WAL in its pg_wal begins. */
  oldestLsn: z.number(),
  /** The timeline on which its WAL receiver streams. */
  streamsOn: z.int().nullable(),
  /** The time of the last commit that a standby has replayed. */
  lastCommitAt: z.number().nullable(),
  timeline: z.int(),
  history: z.array(z.object({ timeline: z.int(), switchLsn: z.number() })),
});

/** The part of a report that holds no secret. */
export const sideSchema = z.object({
  scope: z.string(),
  leads: z.boolean(),
  term: z.number(),
  /** It is a standby site that streams from the other one, or tries to. */
  following: z.boolean(),
  role: z.enum(ROLES),
  /** The highest timeline that it has used or reserved. Absent: etcd records none. */
  timeline: z.number().optional(),
  /** The address of the machine that speaks for the site. See {@link speakerOf}. */
  speaker: z.string(),
  /** Null: this machine does not run the leader. */
  server: serverSchema.nullable(),
  /** A digest of everything in this report that the other site has to follow. */
  stamp: z.string(),
  /** The stamp of the other site's last report that this site has followed. */
  followed: z.string().optional(),
});

export const reportSchema = sideSchema.extend({
  description: descriptionSchema,
  /** Absent: its `/config` is unknown. */
  settings: z.record(z.string(), z.unknown()).optional(),
  /** Only the primary site sends its secrets (rule L3). */
  secrets: secretsSchema,
  release: releaseSchema.optional(),
  /** Only the speaker of the primary site sends them. `id` identifies the rotation that made them. */
  passwords: z.object({ id: z.int(), values: passwordsSchema }).optional(),
});

export type Server = z.infer<typeof serverSchema>;
export type Side = z.infer<typeof sideSchema>;
export type Report = z.infer<typeof reportSchema>;

/** A site whose release is refused. */
export interface RefusedSite extends Claim, Pick<Side, 'scope' | 'speaker'> {
  readonly refusal: string;
}

const claimSchema = sideSchema.pick({
  scope: true,
  speaker: true,
  leads: true,
  term: true,
  following: true,
});

/**
 * Reads the other site's answer, and checks its release.
 *
 * Nothing is taken over from a site whose release is refused, and the commands treat it as one that does not answer.
 * Its claim to lead still counts, in the fields that every release sends. Otherwise a site that was replaced while it
 * was off would accept writes beside its successor, only because of its version (rule L1).
 */
export function readReport(body: unknown): Report | RefusedSite {
  const report = acceptedAnswer(reportSchema, body);
  if (report.known) return report.value;
  const claim = claimSchema.parse(body);
  return { ...claim, role: claim.leads ? 'primary' : 'stopped', refusal: report.why };
}

/**
 * The speaker is the leader's machine or, without a leader, any machine that runs a member. Only the speaker takes over
 * changes from the other site, so that an older report cannot overwrite a newer one.
 */
export function speakerOf({ view, registry }: Snapshot, own: string): string {
  const names = [view.leader?.name, ...view.members.map(({ name }) => name)];
  const machines = names.flatMap(
    (name) => registry.machines.find((one) => one.name === name) ?? [],
  );
  return machines[0]?.address ?? own;
}

export async function describeSite(
  { scope, layout }: Machine,
  { machines }: Pick<Registry, 'machines'>,
): Promise<Description> {
  const trusted = certificatesIn(await readFile(layout.caCert, 'utf8'));
  return {
    scope,
    machines: machines
      .filter(({ witness }) => !witness)
      .map(({ name, address, sources, readOnly, request, rotation }) => ({
        name,
        address,
        sources,
        readOnly,
        requests: rotation?.request ? [request, rotation.request] : [request],
      })),
    authorities: trusted.filter((one) => generationOf(one, scope) !== null).sort(),
  };
}

/** While `/config` is unknown, the record alone says whether the site leads. */
function claimIn(snapshot: Snapshot): Claim {
  const state = stateIn(snapshot);
  if (state !== null) return claimOf(state);
  const { leads = false, term = 0, drill } = snapshot.registry.site ?? {};
  const role = leads ? 'primary' : drill ? 'drill' : 'standby';
  return { leads, term, following: role === 'standby', role };
}

/** Builds this site's report with `server: null`. {@link readServer} supplies that field, which costs a login. */
export async function reportOf(
  machine: Machine,
  snapshot: Snapshot,
  passwords: Report['passwords'],
): Promise<Report> {
  const { view, registry } = snapshot;
  const config = view.config.kind === 'valid' ? view.config.values : undefined;
  const claim = claimIn(snapshot);
  const { role } = claim;
  const speaker = speakerOf(snapshot, machine.address);
  const all = offersSecrets(role) ? await readLocalSecrets(machine.layout) : [];
  const secrets = all.filter(({ name }) => !OWN_SECRETS.includes(name));
  const content = {
    ...claim,
    description: await describeSite(machine, registry),
    settings: config && sharedSettings(config, machine.scope),
    passwords: offersSecrets(role) && speaker === machine.address ? passwords : undefined,
  };
  return {
    ...content,
    scope: machine.scope,
    timeline: recordedTimeline(view) ?? undefined,
    speaker,
    server: null,
    secrets,
    release: THIS_RELEASE,
    ...FLAGS_FOR_OLDEST_PEER.machine,
    stamp: sha256(JSON.stringify([content, versionOf(secrets)])),
    followed: registry.site?.followedAs === role ? registry.site.followed : undefined,
  };
}

const serverQuery = (timeline: number): string => `SELECT pg_is_in_recovery(),
  (SELECT system_identifier::text FROM pg_control_system()),
  current_setting('server_version_num')::int / 10000,
  extract(epoch FROM statement_timestamp()) * 1000,
  CASE WHEN pg_is_in_recovery() THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
    ELSE pg_current_wal_lsn() END - '0/0',
  (SELECT min(substr(name, 9) COLLATE "C") FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'),
  (SELECT bytes_per_wal_segment FROM pg_control_init()),
  (SELECT received_tli FROM pg_stat_wal_receiver WHERE status = 'streaming'),
  extract(epoch FROM pg_last_xact_replay_timestamp()) * 1000,
  pg_read_file('pg_wal/' || lpad(upper(to_hex(${timeline})), 8, '0') || '.history', 0, 1000000, true)`;

/** Null: this machine does not run the leader, or its PostgreSQL does not answer. */
export async function readServer(machine: Machine, { view }: Snapshot): Promise<Server | null> {
  const { name } = machine;
  const { timeline, role } = view.members.find((one) => one.name === name) ?? {};
  if (view.leader?.name !== name || timeline == null) return null;
  const asked = localSql(machine).then((sql) => sql(serverQuery(timeline)));
  const [row] = await within(clock, QUERY_MS, 'PostgreSQL', asked).catch(() => []);
  if (row === undefined) return null;
  const [inRecovery, system, version, now, lsn, oldest, segmentBytes, streams, commit, history] =
    row;
  // Just after a promotion, the member key still has the former timeline, which would not fit this position.
  if (!inRecovery && role !== 'primary' && mayHavePrimary(view)) return null;
  // Without its history, the server's WAL could not be compared. A standby fetches that file when it streams.
  if (history === null && timeline > 1) return null;
  // `oldest` is the name of a WAL file without its timeline: the LSN's upper half, and the segment's number in it.
  const hex = (from: number): number => Number.parseInt(String(oldest).slice(from, from + 8), 16);
  return {
    name,
    inRecovery: inRecovery === true,
    system: String(system),
    version: Number(version),
    now: Math.floor(Number(now)),
    lsn: Number(lsn),
    oldestLsn: hex(0) * 2 ** 32 + hex(8) * Number(segmentBytes),
    streamsOn: streams === null ? null : Number(streams),
    lastCommitAt: commit === null ? null : Math.floor(Number(commit)),
    timeline,
    history: parseHistory(String(history ?? '')).map(({ reason: _reason, ...entry }) => entry),
  };
}
