/** The arguments and options of `tenurectl import`. No message repeats one that may hold a password. */

import { type Command, Option } from 'commander';
import type { ImportRequest } from '../../importer/request.ts';
import type { Terminal } from '../../procedures/terminal.ts';
import type { OnCluster } from '../inputs.ts';
import type { RunImport } from './command.ts';

interface Commands extends OnCluster {
  readonly wiring: { readonly terminal: Terminal; readonly runImport: RunImport };
}

interface Given extends Omit<ImportRequest, 'method' | 'source' | 'password' | 'cutoverTimeoutMs'> {
  readonly method?: 'dump' | 'logical';
  readonly cutoverTimeout: number;
  readonly password?: boolean;
  readonly force?: boolean;
}

const POSTGRES_URL = /^postgres(ql)?:\/\//;
const CONNECTION_STRING = /:\/\/|:.*@|\b(host|dbname|password)\s*=/s;
const WITH_PASSWORD = /\/\/[^@]*:.*@|password=/s;

export function addImport(
  program: Command,
  commands: Commands,
  seconds: (text: string) => number,
): void {
  const method = new Option('--method <method>', 'how to copy from PostgreSQL (default: dump)');
  program
    .command('import')
    .description('copy a PostgreSQL or SQLite database into the cluster and compare the rows')
    .usage('[options] [cluster] <postgresql://user@host:port/database | file>')
    .argument('[source...]')
    .addOption(method.choices(['dump', 'logical']))
    .option('--dbname <name>', 'target database (default: the name of the source)')
    .option('--owner <role>', 'owner of the database and tables imported from SQLite')
    .option('--data-only', 'copy only the rows, into tables that the target database already has')
    .option('--truncate', 'with --data-only, first delete the rows that those tables hold')
    .option('--lower-case-names', 'fold the names imported from SQLite to lower case')
    .addOption(exclusion('table'))
    .addOption(exclusion('schema'))
    .addOption(exclusion('extension'))
    .addOption(exclusion('role'))
    .option('--password', 'prompt for the password of the source')
    .option('--bin-dir <directory>', 'location of pg_dump and pg_restore')
    .option(
      '--cutover-timeout <seconds>',
      'reopen the source and fail after this time',
      seconds,
      30,
    )
    .addOption(
      new Option('--reversible', 'after the cut-over, replicate back to the source').conflicts([
        'dataOnly',
      ]),
    )
    .addOption(
      new Option(
        '--rollback',
        'move the writes of a reversible import back to the source',
      ).conflicts(['cleanup']),
    )
    .addOption(
      new Option('--finish', 'give up that way back; with --dbname, it needs no source').conflicts([
        'cleanup',
        'rollback',
        'dryRun',
      ]),
    )
    .option('--force', 'cut over, roll back or finish without a prompt')
    .option('--dry-run', 'run the checks and change nothing')
    .addOption(new Option('--cleanup', 'remove what an unfinished import left').conflicts('dryRun'))
    .action(async (typed: string[], given: Given, command: Command) => {
      const isSourceless = given.finish && !CONNECTION_STRING.test(typed.at(-1) ?? '');
      const words = isSourceless ? [...typed, ''] : typed;
      const { terminal, runImport } = commands.wiring;
      const [source = '', cluster] = words.toReversed();
      const problem = usageProblem(words, given);
      if (problem !== null) command.error(`error: ${problem}`);
      if (WITH_PASSWORD.test(source)) {
        // Overwrites the arguments that ps shows.
        process.title = 'tenurectl import';
        terminal.warn(
          'Warning: a password in the URL is visible to other users while tenurectl starts; prefer --password, PGPASSWORD or ~/.pgpass',
        );
      }
      const request: ImportRequest = {
        ...given,
        source,
        method: POSTGRES_URL.test(source) ? (given.method ?? 'dump') : 'sqlite',
        password: given.password ? await terminal.secret('Password of the source') : undefined,
        cutoverTimeoutMs: given.cutoverTimeout * 1000,
      };
      const { importCommand } = await import('./command.ts');
      await commands.on(
        cluster,
        (session) => importCommand(session, runImport, request, given.force === true),
        { libpq: true, source: request },
      );
    });
}

function exclusion(kind: string): Option {
  return new Option(
    `--exclude-${kind} <name>`,
    `leave out this ${kind}; repeatable, and * matches any text`,
  ).argParser((name: string, earlier: string[] | undefined) => [...(earlier ?? []), name]);
}

function usageProblem(words: readonly string[], given: Given): string | null {
  const [source = '', cluster = ''] = words.toReversed();
  if (words.length > 2 || CONNECTION_STRING.test(cluster))
    return 'expected one source, optionally preceded by the cluster name';
  if (given.finish && source === '')
    return given.dbname === undefined ? "--finish needs the source's URL, or --dbname" : null;
  if (given.reversible && given.method !== 'logical')
    return '--reversible applies only with --method logical';
  if (given.truncate && !given.dataOnly) return '--truncate applies only with --data-only';
  if (given.dataOnly && given.owner !== undefined)
    return '--owner does not apply with --data-only, because the tables keep their owners';
  if (POSTGRES_URL.test(source)) {
    if (given.lowerCaseNames)
      return '--lower-case-names applies only to an SQLite source, because the functions and clients of a PostgreSQL database use its names as they are';
    return given.owner === undefined ? null : '--owner applies only to an SQLite source';
  }
  if (source === '' || CONNECTION_STRING.test(source))
    return 'the source must be a postgresql:// URL or the path of an SQLite file';
  if (given.method || given.password || given.binDir || given.rollback)
    return '--method, --password, --bin-dir and --rollback apply only to a PostgreSQL source';
  if (given.excludeSchema || given.excludeExtension || given.excludeRole)
    return '--exclude-schema, --exclude-extension and --exclude-role apply only to a PostgreSQL source';
  return null;
}
