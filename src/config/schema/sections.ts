/** Local sections other than `postgresql`. */
import * as z from 'zod';
import { localBackupSchema, secretsDirSchema } from './backup.ts';
import { dynamicSchema } from './dynamic.ts';
import { readOnlyApiSchema } from './network.ts';
import { poolerKeys } from './poolers.ts';
import { unsupported, withoutEffect } from './unsupported-keys.ts';
import {
  boolean,
  bytes,
  duration,
  fileMode,
  integer,
  lines,
  oneOf,
  optionalText,
  postgresSettings,
  safetyMargin,
  text,
  toolOptions,
} from './values.ts';

function logLevel() {
  return oneOf('DEBUG', 'INFO', 'WARNING', 'WARN', 'ERROR', 'CRITICAL', 'FATAL');
}

const LOGGER_LEVELS = 'a map from logger name to level';

export const logSchema = z
  .looseObject(
    {
      type: oneOf('plain', 'json').default('plain').meta({
        description: 'Write each record as a line of text or as a JSON object. Default: plain.',
      }),
      level: logLevel().default('INFO').meta({
        description:
          'Minimum level to log. NOTSET and numeric Python levels are also accepted. Default: INFO.',
      }),
      format: z.unknown().optional().meta({
        description:
          'For plain logs, a format such as %(asctime)s %(levelname)s: %(message)s. For JSON logs, a list of fields such as [message, {levelname: level}].',
        allowed: 'text or a list',
      }),
      dateformat: optionalText().meta({
        description:
          'strftime format of asctime. If not set, times look like 2026-07-01 12:00:00,123.',
      }),
      static_fields: z
        .record(z.string(), z.unknown(), { error: 'a map' })
        .default({})
        .meta({ description: 'Fields added to each JSON object.', allowed: 'a map' }),
      max_queue_size: withoutEffect(
        'the log buffer is fixed at 1 MiB, and dropped lines are counted',
      ),
      traceback_level: withoutEffect('errors are always logged with their cause'),
      deduplicate_heartbeat_logs: withoutEffect('unchanged decisions are not logged again'),
      dir: optionalText('a directory').meta({
        description:
          'Directory for patroni.log and its rotated files (patroni.log.1 and so on). Default: log to standard output.',
      }),
      file_size: bytes(1024).optional().meta({
        description:
          'Size at which the log file is rotated; 0 disables rotation. Default: 25000000.',
      }),
      file_num: integer(0, 1000).optional().meta({
        description: 'Number of rotated files to keep; 0 disables rotation. Default: 4.',
      }),
      mode: fileMode()
        .optional()
        .meta({ description: 'Permissions of the log files, regardless of umask. Default: 0600.' }),
      loggers: z.record(z.string(), logLevel(), { error: LOGGER_LEVELS }).optional().meta({
        description:
          'Overrides level for parts of the daemon, such as {patroni.api: WARNING}. The logging reference lists the names.',
        allowed: LOGGER_LEVELS,
      }),
    },
    { error: 'a map' },
  )
  .prefault({})
  .meta({ description: 'Logging of the daemon.' });

export const bootstrapSchema = z
  .looseObject(
    {
      dcs: dynamicSchema.prefault({}).meta({
        description:
          'Initial dynamic configuration, copied to /config when the cluster is created. Later edits here have no effect; use tenurectl edit-config.',
      }),
      method: text().default('initdb').meta({
        description:
          'How to create the first data directory: initdb, or the name of a section under bootstrap. That section holds command, no_params, recovery_conf, keep_existing_recovery_conf and options for the command. Default: initdb.',
      }),
      initdb: toolOptions().default([]).meta({
        description:
          'Options for initdb. The daemon adds data-checksums unless no-data-checksums is given. Without postgresql.pg_hba, it also adds auth-local and auth-host, so that no login is trusted, unless these or auth are given.',
      }),
      pg_hba: lines().optional().meta({
        description: 'Lines added to pg_hba.conf at bootstrap, if postgresql.pg_hba is not set.',
      }),
      post_bootstrap: optionalText('a command').meta({
        description:
          'Command run once on the new primary. It receives a connection string as its last argument. A failure repeats the bootstrap; after exit code 78, only a restart of the daemon does.',
      }),
      post_init: optionalText('a command').meta({
        description: 'Old name of post_bootstrap. The new name takes precedence.',
      }),
      users: unsupported(
        'Patroni removed it in version 4.0; create roles in a bootstrap.post_bootstrap script',
      ),
    },
    { error: 'a map' },
  )
  .meta({
    description: 'How a new cluster is created. A member without this section never creates one.',
  });

export const watchdogSchema = z
  .looseObject(
    {
      mode: oneOf('off', 'automatic', 'required').default('automatic').meta({
        description:
          'With automatic, the leader uses the watchdog if it is available. With required, a member without a working watchdog cannot be the leader. Default: automatic.',
      }),
      device: text('a device').default('/dev/watchdog').meta({
        description:
          'Watchdog device. The daemon needs write access to it. Default: /dev/watchdog.',
      }),
      safety_margin: safetyMargin().default(5000).meta({
        description:
          'How long before the leader key can expire the watchdog resets the machine; -1 means half of ttl. PostgreSQL is stopped half a second before the reset. Default: 5.',
      }),
      driver: oneOf('default', 'testing').default('default').meta({
        description:
          'With testing, device is a FIFO that receives the commands instead of the kernel. Default: default.',
      }),
    },
    { error: 'a map' },
  )
  .prefault({})
  .meta({
    description:
      'The hardware watchdog resets the machine if nothing else can stop PostgreSQL. It needs perl and a device with a timeout in whole seconds.',
  });

export const tagsSchema = z
  .looseObject(
    {
      nofailover: boolean()
        .optional()
        .meta({ description: 'Never promote this member. Default: off.' }),
      failover_priority: integer(-1_000_000).optional().meta({
        description:
          'Among candidates that have or can fetch all WAL, the highest priority wins; 0 means never promote. Default: 1.',
      }),
      noloadbalance: boolean().optional().meta({
        description:
          'Return 503 for GET /replica, so that load balancers skip this member. Default: off.',
      }),
      clonefrom: boolean()
        .optional()
        .meta({ description: 'Prefer this member as the source for new replicas. Default: off.' }),
      nostream: boolean().optional().meta({
        description: 'Replay WAL from the archive only, without streaming. Default: off.',
      }),
      replicatefrom: optionalText().meta({
        description: 'Member to stream from instead of the primary.',
      }),
      nosync: boolean()
        .optional()
        .meta({ description: 'Never use this member as a synchronous standby. Default: off.' }),
      sync_priority: integer(-1_000_000).optional().meta({
        description:
          'Members with a higher priority are preferred as synchronous standbys; 0 means never. Default: 1.',
      }),
    },
    { error: 'a map' },
  )
  .prefault({})
  .meta({
    description:
      'Tags of this member. Custom tags are allowed and are published unchanged. The tag zone is used by tenure.synchronous_cross_zone.',
    open: true,
  });

export const tenureSchema = z
  .looseObject(
    {
      state_dir: optionalText('a directory').meta({
        description:
          'Directory for the state files of the daemon. Must be outside data_dir. Default: data_dir with .tenure appended.',
      }),
      default_parameters: postgresSettings().optional().meta({
        description:
          'PostgreSQL parameters of this member that apply unless /config or postgresql.parameters sets them, such as memory settings.',
      }),
      failsafe_timeout: duration(0.1).optional().meta({
        description:
          'Timeout for replies from other members in failsafe mode. Capped at a quarter of ttl. Default: 2.',
      }),
      drop_unknown_slots: boolean().optional().meta({
        description:
          'Drop inactive replication slots that belong to no member and are in neither slots nor ignore_slots, as Patroni does. Default: off.',
      }),
      stall_timeout: duration(1).optional().meta({
        description:
          'Give up on a checkpoint, shutdown, promotion, archiving, pg_rewind or pg_basebackup after this time without progress. Default: 60.',
      }),
      stop_timeout: duration(1).optional().meta({
        description:
          'Maximum duration of a fast shutdown, even if it makes progress; an immediate shutdown follows. The preceding CHECKPOINT has the same limit. Default: no limit.',
      }),
      script_timeout: duration(1).optional().meta({
        description: 'Maximum duration of each run of pre_promote and before_stop. Default: 60.',
      }),
      rewind_timeout: duration(1).optional().meta({
        description: 'Maximum duration of pg_rewind, even if it makes progress. Default: no limit.',
      }),
      clone_timeout: duration(1).optional().meta({
        description:
          'Maximum duration of each replica creation method, even if it makes progress. Default: no limit.',
      }),
      backup: localBackupSchema.optional(),
      read_only_api: readOnlyApiSchema.optional(),
      secrets_dir: secretsDirSchema.optional(),
      replicas_file: optionalText('a file').meta({
        description:
          "A file with the number of replicas of this member's StatefulSet. An absent pod beyond that number is no longer expected. The Helm chart sets it.",
      }),
      ...poolerKeys,
      guard: oneOf('required', 'off').default('required').meta({
        description:
          'Run the fencing process, which kills the primary before the leader key expires if the daemon has died or hangs. Default: required.',
      }),
    },
    { error: 'a map' },
  )
  .prefault({})
  .meta({ description: 'Settings specific to Tenure.' });
