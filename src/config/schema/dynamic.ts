/** The dynamic configuration, which is stored in `/config` and initialized from `bootstrap.dcs`. */
import * as z from 'zod';
import { slotMap, slotMatchers } from '../slots.ts';
import { accessSettings } from './access.ts';
import { backupSchema } from './backup.ts';
import { poolsSchema } from './pools.ts';
import { sharedPostgresql } from './shared-postgresql.ts';
import { standbyClusterSchema } from './standby-cluster.ts';
import { takeoverSettings } from './takeover.ts';
import { boolean, bytes, duration, integer, oneOf } from './values.ts';

/** The keys under `postgresql` that take effect in the dynamic configuration. */
export const dynamicPostgresqlSchema = z
  .looseObject(
    {
      ...sharedPostgresql,
      use_slots: boolean()
        .optional()
        .meta({ description: 'Use a replication slot for each replica. Default: on.' }),
    },
    { error: 'a map' },
  )
  .meta({ description: 'PostgreSQL settings shared by all members.' });

export const dynamicSchema = z.looseObject(
  {
    ttl: duration(1).optional().meta({
      description:
        'Lifetime of the leader key. If the leader stops renewing it, failover starts after this time. Minimum 3 s, or 20 s while a member runs Patroni. Default: 30.',
    }),
    loop_wait: duration(1).optional().meta({
      description: 'Maximum time between HA cycles. Events start a cycle immediately. Default: 10.',
    }),
    retry_timeout: duration(1).optional().meta({
      description:
        'Timeout for an etcd operation, including retries. Minimum 1 s, or 3 s while a member runs Patroni. Default: 10.',
    }),
    maximum_lag_on_failover: bytes(0).optional().meta({
      description:
        'Maximum lag at which a replica can still be promoted by automatic failover. Default: 1048576.',
    }),
    check_timeline: boolean().optional().meta({
      description: 'Promote only replicas that are on the latest known timeline. Default: off.',
    }),
    max_timelines_history: integer(0).optional().meta({
      description: 'Number of entries kept in the /history key; 0 keeps all. Default: 0.',
    }),
    primary_start_timeout: duration(0).optional().meta({
      description:
        'Time allowed for a crashed primary to restart before failover; 0 fails over immediately. Default: 300.',
    }),
    master_start_timeout: duration(0)
      .optional()
      .meta({ description: 'Old name of primary_start_timeout. The new name takes precedence.' }),
    member_slots_ttl: duration(0).optional().meta({
      description:
        'How long to keep the replication slot of an absent member; 0 drops it immediately. Default: 30min.',
    }),
    pause: boolean().optional().meta({
      description:
        'Maintenance mode: disables automatic failover and automatic management of PostgreSQL. Default: off.',
    }),
    failsafe_mode: boolean().optional().meta({
      description:
        'Keep the primary running while etcd is unreachable, as long as all other members confirm it over REST. Default: off.',
    }),
    postgresql: dynamicPostgresqlSchema.optional(),
    synchronous_mode: oneOf('off', 'on', 'quorum', 'false', 'true', 'no', 'yes', '0', '1')
      .optional()
      .meta({
        description:
          'With on, a commit waits for every standby listed in /sync. With quorum, it waits for any synchronous_node_count of them. Default: quorum, but off while a member runs Patroni, an adoption from Patroni is open, or postgresql.parameters sets synchronous_standby_names.',
      }),
    synchronous_mode_strict: boolean().optional().meta({
      description:
        'Block commits while no synchronous standby is available. Needs an explicit synchronous_mode. Default: off.',
    }),
    synchronous_node_count: integer(1).optional().meta({
      description:
        'Number of standbys that must confirm a commit, if that many are available. Default: 1.',
    }),
    maximum_lag_on_syncnode: bytes(-1).optional().meta({
      description:
        'Maximum lag at which a standby can become synchronous; 0 or less means no limit. Default: -1.',
    }),
    standby_cluster: standbyClusterSchema.optional(),
    tenure: z
      .looseObject(
        {
          ...takeoverSettings,
          backup: backupSchema.optional(),
          ...accessSettings,
          standby_timeout: duration(0.5).optional().meta({
            description:
              'In synchronous mode without synchronous_mode_strict, how long commits wait for the last lost standby before the primary continues alone. Also bounds the wait for a standby in another zone. Minimum 500ms. Default: half of ttl.',
          }),
          hang_timeout: duration(3).optional().meta({
            description:
              'How long the PostgreSQL server or the data disk of the leader may be unresponsive before the leader kills PostgreSQL and releases the leader key. With takeover_after, also how long the others wait for a leader or a last standby that is slow rather than lost. Minimum 3s. Default: ttl, and at least 10s.',
          }),
          disk_reserve: bytes(0).optional().meta({
            description:
              'Space that each member holds on the file systems of its data and WAL. When one fills up, the member releases it and refuses writes until there is room. From 64MB to a quarter of the file system; 0 turns this off. Default: 2%, from 128MB to 512MB.',
          }),
          pgbouncer: boolean().optional().meta({
            description:
              'Run PgBouncer on every database machine that tenurectl init or join has set up. Other members ignore it. Default: each machine stays as it is.',
          }),
          pools: poolsSchema.optional(),
          drill: boolean().optional().meta({
            description:
              'Set by promote-cluster --drill and removed by rejoin-site; an edit cannot change it. While it is on, the site archives no WAL and has no backups.',
          }),
          keep_logical_slots: boolean().optional().meta({
            description:
              'Keep the logical slots that consumers create through switchovers and failovers, like those in slots. From PostgreSQL 17 on they become failover slots. Before that, each replica restarts once to copy a new one. Default: on, unless tenure.drop_unknown_slots is set.',
          }),
          log_connections: boolean().optional().meta({
            description:
              "HAProxy logs each client's address with the address that PostgreSQL sees. The PgBouncer of tenure.pgbouncer logs each login, and appends the client's address to application_name. Default: off.",
          }),
          spread_reads: boolean().optional().meta({
            description:
              "HAProxy gives new sessions on the replicas' port to each standby in turn, instead of choosing by the client's address. An encrypted cancel request may then miss its session. tenurectl init turns it on. Default: off.",
          }),
          use_outdated_indexes: boolean().optional().meta({
            description:
              'A new primary serves clients at once, even with indexes that another collation version has built. They may miss rows and admit duplicates until you rebuild them. Default: off.',
          }),
          reads_on_primary: boolean().optional().meta({
            description:
              "HAProxy sends new sessions on the replicas' port to the primary while no standby takes them. tenurectl init turns it on. Default: off.",
          }),
          maximum_lag_on_reads: duration(0)
            .refine((ms) => ms === 0 || ms >= 1000, '0, or at least 1s')
            .optional()
            .meta({
              description:
                "A standby fails the replica health checks, and so gets no new reads, while it has not replayed WAL that the leader had this long ago, or has not known the leader's position for this long. 10s later, HAProxy closes its sessions. Minimum 1s; 0 means no limit. Default: 30s.",
            }),
          synchronous_cross_zone: boolean().optional().meta({
            description:
              'Confirm every commit outside the zone of the leader (tags.zone) while a standby exists there. Needs synchronous_mode. Default: off.',
          }),
        },
        { error: 'a map' },
      )
      .optional()
      .meta({ description: 'Cluster-wide settings that Patroni does not have and ignores.' }),
    primary_stop_timeout: duration(0).optional().meta({
      description:
        'In synchronous mode, time allowed for a fast shutdown of the primary before an immediate shutdown. With 0, or without synchronous mode, the daemon waits while the shutdown makes progress. Default: 0.',
    }),
    master_stop_timeout: duration(0)
      .optional()
      .meta({ description: 'Old name of primary_stop_timeout. The new name takes precedence.' }),
    primary_race_backoff: duration(0).optional().meta({
      description:
        'Maximum delay of automatic failover after the leader key expires. Standbys wait until one loop_wait has passed without new WAL. A Tenure primary is fenced before its key expires, so this mainly helps while the leader runs Patroni. Default: 0.',
    }),
    slots: slotMap().optional().meta({
      description:
        'Permanent physical and logical slots, kept on every member that can be promoted. Replicas advance them to their position on the leader. A name without a value is a physical slot. A slot removed from this map is dropped on every member once it is inactive. From PostgreSQL 17 on, a new logical slot is a failover slot; before, each replica restarts once to copy it. cluster_type (primary or standby) limits a physical slot to that kind of cluster.',
    }),
    permanent_slots: slotMap()
      .optional()
      .meta({ description: 'Alias of slots. Takes precedence over it.' }),
    permanent_replication_slots: slotMap()
      .optional()
      .meta({ description: 'Alias of slots. Takes precedence over it.' }),
    ignore_slots: slotMatchers().optional().meta({
      description:
        'Slots that are never dropped. Slots that Tenure does not manage need an entry only with tenure.drop_unknown_slots.',
    }),
  },
  { error: 'a map' },
);

/** Keys of the dynamic `postgresql` section that belong to one member and are ignored there (C-6.1c). */
export const LOCAL_ONLY_POSTGRESQL = new Set([
  'connect_address',
  'proxy_address',
  'listen',
  'config_dir',
  'data_dir',
  'pgpass',
  'authentication',
]);
