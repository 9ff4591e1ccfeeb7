/** The `tenure.backup` section. */
import { normalize } from 'node:path';
import * as z from 'zod';
import { isSecretName } from '../../base/secret-names.ts';
import { boolean, duration, integer, text } from './values.ts';

const DAY_MS = 86_400_000;
const DAYS = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'];
const START = 'a time in UTC with an optional weekday, in quotes: "01:00" or "Sun 01:00"';
const PATH = 'an absolute path';
const STANZA = 'letters, digits, _ and -';

const REPOSITORY = `${PATH}, or s3://, gcs:// or azure:// with a bucket and a path`;

/** The first or the second repository. */
export type Repo = 1 | 2;

export const DEFAULT_PORT = 8432;
export const FETCH_TIMEOUT_MS = 5000;
/** pgBackRest's highest retention. */
export const KEEP_ALL = 9_999_999;
export const STANZA_NAME = /^[\w-]+$/;
/** Options whose value is the name of a file. With a key type of token, repo1-gcs-key is a secret instead. */
export const FILE_OPTION = /-file$|^repo[12]-gcs-key$/;
export const PASSPHRASE_OPTION = 'repo1-cipher-pass';
/** The options that a file of the same name in `tenure.secrets_dir` sets. */
export const STORED_OPTION =
  /^repo[12]-(cipher-pass|(s3|gcs|azure|sftp|storage)-([a-z-]+-)?(key|key-secret|key-id|token|passphrase|account|file))$/;
const OWN_OPTION =
  /^(stanza|config.*|pg\d*-.*|repo[12]-(path|retention-full)|backup-standby|tls-server-.*|lock-path|spool-path|log-level-(console|stderr)|link-(all|map)|tablespace-map.*|recovery-option)$/;

/** Milliseconds after Sunday 00:00. Null: not a weekday and time. */
export function parseStart(value: string): number | null {
  const [, name = 'sun', hours, minutes] =
    /^(?:([a-z]{3}) +)?([01]?\d|2[0-3]):([0-5]\d)$/.exec(value.toLowerCase()) ?? [];
  const day = DAYS.indexOf(name);
  if (day < 0 || hours === undefined) return null;
  return day * DAY_MS + (Number(hours) * 60 + Number(minutes)) * 60_000;
}

/** Null: not a URL such as s3://bucket/path. */
export function parseBucket(
  url: string,
): { readonly path: string; readonly options: Readonly<Record<string, string>> } | null {
  const [, type, bucket = '', path = '/'] =
    /^(s3|gcs|azure):\/\/([\w.-]+)(\/[^\p{Cc}?]*)?$/u.exec(url) ?? [];
  if (type === undefined) return null;
  const option = type === 'azure' ? 'repo1-azure-container' : `repo1-${type}-bucket`;
  return { path, options: { 'repo1-type': type, [option]: bucket } };
}

function matching(allowed: string, isValid: (value: string) => boolean) {
  return text(allowed).refine(isValid, { error: allowed }).meta({ allowed });
}

const isAbsolute = (value: string): boolean => /^\/\P{Cc}*$/u.test(value);
const path = () => matching(PATH, isAbsolute);

function optionFault(name: string, value: unknown, inFile: boolean, repo: Repo): string | null {
  if (!/^[a-z][a-z\d-]*$/.test(name)) return 'names are written like repo1-s3-bucket';
  if (new RegExp(`^repo(?!${repo}-)|^repo${repo}-host`).test(name))
    return `${name} is not supported: use repo1 in tenure.backup and repo2 in tenure.backup.second, without a repository host`;
  if (OWN_OPTION.test(name)) return `Tenure controls ${name}`;
  const isPath = FILE_OPTION.test(name) && String(value).startsWith('/');
  if (!inFile && !isPath && isSecretName(name))
    return `${name} is a secret: use option_files or tenurectl secret set`;
  if (typeof value === 'object' || !/^\P{Cc}+$/u.test(String(value)))
    return `${name} needs one line of text`;
  return inFile && !String(value).startsWith('/') ? `${name} needs ${PATH}` : null;
}

/** Faults are reported on the whole map, so that the message does not repeat a misplaced secret. */
function optionMap(allowed: string, inFile: boolean, repo: Repo = 1) {
  return z
    .record(z.string(), z.unknown(), { error: allowed })
    .superRefine((options, context) => {
      for (const [name, value] of Object.entries(options)) {
        const fault = optionFault(name, value, inFile, repo);
        if (fault !== null) context.addIssue({ code: 'custom', message: `${allowed} (${fault})` });
      }
    })
    .meta({ allowed })
    .optional();
}

const interval = (what: string, days: number) =>
  duration(0)
    .default(days * DAY_MS)
    .meta({ description: `Interval between ${what}; 0 disables them. Default: ${days}d.` });

const repository = () =>
  matching(REPOSITORY, (value) => isAbsolute(value) || parseBucket(value) !== null).meta({
    description: 'A directory that all members mount, or a place in object storage.',
  });

/** The second repository has a key of its own, so `options` has no repo2. */
const secondSchema = z.looseObject(
  {
    repository: repository(),
    options: optionMap('a map of pgBackRest options', false, 2).meta({
      description: 'Such as repo2-s3-region. Those of the first without repo1- apply too.',
    }),
    option_files: optionMap('a map from pgBackRest option to file', true, 2).meta({
      description: 'Such as repo2-s3-key-secret.',
    }),
    retention: integer(1, KEEP_ALL)
      .optional()
      .meta({ description: "Full backups to keep there. Default: 2 of Tenure's own." }),
  },
  { error: 'a map' },
);

const sectionSchema = z.looseObject(
  {
    repository: repository(),
    stanza: matching(STANZA, (value) => STANZA_NAME.test(value))
      .optional()
      .meta({ description: 'Name of this cluster in the repository. Default: scope.' }),
    options: optionMap('a map of pgBackRest options', false).meta({
      description: 'Further pgBackRest options, such as repo1-type or process-max. No secrets.',
    }),
    option_files: optionMap('a map from pgBackRest option to file', true).meta({
      description: 'Options whose values are read from files, such as repo1-s3-key-secret.',
    }),
    schedule: z
      .looseObject(
        {
          full: interval('full backups', 7),
          incremental: interval('incremental backups', 1),
          verify: interval('test restores', 7),
          start: matching(START, (value) => parseStart(value) !== null)
            .default('Sun 01:00')
            .meta({ description: 'The intervals count from this time. Default: Sun 01:00.' }),
        },
        { error: 'a map' },
      )
      .prefault({})
      .meta({ description: 'When backups run. The schedule of the current leader applies.' }),
    retention: integer(1, KEEP_ALL).optional().meta({
      description:
        "Full backups to keep, with their incremental backups and WAL, whoever made them. Default: 2 of Tenure's own, and all others.",
    }),
    from_replica: boolean().default(true).meta({
      description: 'Take backups from a healthy replica if there is one. Default: on.',
    }),
    port: integer(1, 65_535).default(DEFAULT_PORT).meta({
      description:
        "Port of pgBackRest's TLS server, which runs on the primary during a backup from a replica. Default: 8432. With the repository from /config, it moves as far as the REST port is from 8008.",
    }),
    create_replicas: boolean().optional().meta({
      description:
        'Build replicas from the repository, with pg_basebackup as the fallback, unless create_replica_methods is set. Default: only to replace existing data, where that is safe and the backup is recent.',
    }),
    fetch_timeout: duration(0.1).default(FETCH_TIMEOUT_MS).meta({
      description:
        'Limit for a standby to fetch one WAL file. After a timeout it does without the repository for a minute. Default: 5.',
    }),
    verify_dir: path().optional().meta({
      description:
        'Where test restores are made. Needs room for the whole database. Default: backup in state_dir.',
    }),
    second: secondSchema.optional().meta({
      description: 'A second repository, which gets all WAL and backups of its own.',
    }),
  },
  { error: 'a map' },
);

const ANOTHER_PLACE = {
  path: ['second', 'repository'],
  error: 'another place than the first repository',
};

function hasTwoPlaces({
  repository,
  second,
}: {
  readonly repository?: string | undefined;
  readonly second?: { readonly repository: string } | undefined;
}): boolean {
  return !second || normalize(`${repository}/`) !== normalize(`${second.repository}/`);
}

export const backupSchema = sectionSchema
  .refine(hasTwoPlaces, ANOTHER_PLACE)
  .meta({ description: 'Backups and WAL archiving with pgBackRest.' });

export const localBackupSchema = sectionSchema
  .partial({ repository: true })
  .refine(hasTwoPlaces, ANOTHER_PLACE)
  .meta({
    description:
      'Overrides single keys of tenure.backup in /config. With another repository, it replaces that section.',
  });

export const secretsDirSchema = path().meta({
  description:
    'A directory with one file for each secret. A file that is named like a secret option of pgBackRest, such as repo1-s3-key, sets that option. The files notify-webhook, notify-command, notify-heartbeat, notify-ca and notify-proxy set up the notifications.',
});

export type BackupSection = z.output<typeof backupSchema>;
