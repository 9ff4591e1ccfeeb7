/** `tenurectl report`, and the hidden command that a daemon or tenure-machine runs for it. */
import type { Command } from 'commander';
import type { Described, Done, Session } from '../../procedures/session.ts';
import type { Terminal } from '../../procedures/terminal.ts';
import type { Globals } from '../inputs.ts';
import type { ReportOptions } from './command.ts';

interface Commands {
  readonly wiring: {
    readonly terminal: Terminal;
    readonly configFile?: (globals: Globals) => string | undefined;
  };
  outcome: Done | Described;
  sessions(clusters: readonly string[]): Promise<readonly Session[]>;
}

export function addReport(program: Command, commands: Commands): void {
  const { terminal, configFile } = commands.wiring;
  program
    .command('report')
    .description("write an archive of all members' findings, configuration and logs")
    .argument('[cluster]')
    .option('-o, --output <file>', 'the new .tar.gz file; - for standard output')
    .option('--query-text', "keep SQL and its values in PostgreSQL's log", false)
    .action(async (cluster: string | undefined, options: ReportOptions) => {
      const { dcs, ...globals } = program.opts<Globals & { readonly dcs?: string }>();
      const dcsUrl = globals.dcsUrl ?? dcs;
      const { report } = await import('./command.ts');
      commands.outcome = await report(terminal, options, {
        cluster,
        configFile: configFile?.({ ...globals, dcsUrl }),
        elsewhere: Boolean(dcsUrl ?? process.env.DCS_URL),
        open: () => commands.sessions(cluster === undefined ? [] : [cluster]),
      });
    });
  program.command('__report-part', { hidden: true }).action(async () => {
    const { packedLocalPart } = await import('./local-part.ts');
    terminal.say(await packedLocalPart(process.stdin));
  });
}
