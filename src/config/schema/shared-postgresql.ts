/** Keys of `postgresql` allowed in both the local file and `/config`. The local file takes precedence. */
import * as z from 'zod';
import { scripts } from './scripts.ts';
import { boolean, lines, postgresSettings, text, toolOptions } from './values.ts';

export const sharedPostgresql = {
  ...scripts,
  parameters: postgresSettings().optional().meta({
    description:
      'PostgreSQL parameters. Those that must match on all members, such as max_connections, are read only from /config. Parameters unknown to the installed PostgreSQL are skipped with a warning.',
  }),
  parameters_primary: postgresSettings()
    .optional()
    .meta({ description: 'Overrides entries of parameters on the primary.' }),
  parameters_replica: postgresSettings()
    .optional()
    .meta({ description: 'Overrides entries of parameters on a replica.' }),
  parameters_standby_leader: postgresSettings()
    .optional()
    .meta({ description: 'Overrides entries of parameters on a standby leader.' }),
  pg_hba: lines()
    .optional()
    .meta({ description: 'Lines of pg_hba.conf. If unset or empty, the existing file is kept.' }),
  pg_hba_primary: lines().optional().meta({ description: 'Replaces pg_hba on the primary.' }),
  pg_hba_replica: lines().optional().meta({ description: 'Replaces pg_hba on a replica.' }),
  pg_hba_standby_leader: lines()
    .optional()
    .meta({ description: 'Replaces pg_hba on a standby leader.' }),
  pg_ident: lines()
    .optional()
    .meta({ description: 'Lines of pg_ident.conf. If unset or empty, the existing file is kept.' }),
  pg_ident_primary: lines().optional().meta({ description: 'Replaces pg_ident on the primary.' }),
  pg_ident_replica: lines().optional().meta({ description: 'Replaces pg_ident on a replica.' }),
  pg_ident_standby_leader: lines()
    .optional()
    .meta({ description: 'Replaces pg_ident on a standby leader.' }),
  recovery_conf: postgresSettings()
    .optional()
    .meta({ description: 'Recovery settings, such as restore_command.' }),
  use_pg_rewind: boolean().optional().meta({
    description: 'Use pg_rewind to rejoin a member whose timeline has diverged. Default: off.',
  }),
  remove_data_directory_on_rewind_failure: boolean().optional().meta({
    description: 'Replace the data directory with a new clone if pg_rewind fails. Default: off.',
  }),
  remove_data_directory_on_diverged_timelines: boolean().optional().meta({
    description:
      'Replace the data directory with a new clone if timelines have diverged and pg_rewind is off. Default: off.',
  }),
  basebackup: toolOptions().optional().meta({ description: 'Options for pg_basebackup.' }),
  rewind: toolOptions().optional().meta({ description: 'Options for pg_rewind.' }),
  create_replica_methods: z
    .array(text(), { error: 'a list of names' })
    .min(1, { error: 'a list of names' })
    .optional()
    .meta({
      description:
        'Methods for creating a replica, tried in order. Each is basebackup or the name of a section under postgresql with command, no_params, keep_data, no_leader and options for the command. A method with no_leader also runs while the cluster has no leader. Custom commands write directly to the data directory. Default: basebackup.',
      allowed: 'a list of names',
    }),
};
