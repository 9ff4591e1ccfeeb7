/** Root's work on the unit of an adopted member's former daemon. tenure-machine can then stop and start that daemon. */
import { cp, mkdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { exists, writeAtomically } from '../../../base/files.ts';
import { adoptionFiles, type Former } from '../../../machines/adoption/files.ts';
import type { Layout } from '../../../machines/layout.ts';
import { findOwner, output } from '../../../machines/system/programs.ts';
import { stateOf } from './units.ts';

export const MOVED_UNIT = 'tenure@former.service';
const MAIN_UNIT = 'tenure@main.service';
const STARTER = 'tenure-former.path';
/** `adopt --finish` runs on one machine, and tenure-machine is not root, so systemd removes the units on each. */
const FINISHER = 'tenure-adoption-finished';
const PATH_UNITS = [STARTER, `${FINISHER}.path`];

/** The daemons' settings, and what systemd, a shell or Tenure's launcher sets. */
const NOT_COPIED =
  /^((PATRONI|TENURE|SYSTEMD|MEMORY_PRESSURE|PG_OOM|NODE|UV|WATCHDOG)_.*|.*_DIRECTORY|HOME|LOGNAME|USER|SHELL|INVOCATION_ID|JOURNAL_STREAM|NOTIFY_SOCKET|(OLD)?PWD|SHLVL|_)$/;

function filesOf({ units }: Layout, unit: string) {
  if (!/^\w[\w@.:-]*\.service$/.test(unit))
    throw new Error(`${JSON.stringify(unit)} is not a valid name of a service`);
  return {
    dropIn: join(units, `${unit}.d/tenure-adoption.conf`),
    starter: join(units, STARTER),
    finisherPath: join(units, `${FINISHER}.path`),
    finisher: join(units, `${FINISHER}.service`),
    mainDropIn: join(units, `${MAIN_UNIT}.d/former-variables.conf`),
    variables: join(units, `${MAIN_UNIT}.d/former-variables.env`),
  };
}

/**
 * The lines by which a unit gives its daemon the watchdog at each boot. Its other commands may need Patroni. Pure.
 * @param text the unit with its drop-ins
 */
export function watchdogLines(text: string): string[] {
  const lines = text.replace(/\\\n/g, ' ').split('\n');
  const valuesOf = (key: string): string[] => {
    const all = lines.flatMap(
      (line) => new RegExp(`^\\s*${key}\\s*=(.*)$`).exec(line)?.[1]?.trim() ?? [],
    );
    // An empty value resets the list.
    return all.slice(all.lastIndexOf('') + 1);
  };
  const asRoot = /^(1|yes|true|on)$/i.test(valuesOf('PermissionsStartOnly').at(-1) ?? '');
  const commands = valuesOf('ExecStartPre')
    .filter((command) => /watchdog|softdog|wdt\b/i.test(command))
    // A failure must not keep the daemon from running as a standby.
    .map((command) =>
      command.replace(
        /^[-@:+!]*/,
        (marks) => `-${marks.replace('-', '')}${asRoot && !/[+!]/.test(marks) ? '+' : ''}`,
      ),
    );
  return [
    ...valuesOf('SupplementaryGroups').map((groups) => `SupplementaryGroups=${groups}`),
    ...commands.map((command) => `ExecStartPre=${command}`),
  ];
}

export async function prepareFormerUnit(
  layout: Layout,
  { unit, environment }: Pick<Former, 'unit' | 'environment'>,
): Promise<void> {
  const files = filesOf(layout, unit);
  const { name } = findOwner();
  if ((await stateOf(unit, 'User')) !== name) throw new Error(`${unit} must have User=${name}`);
  const { formerOff, startFormer, finished } = adoptionFiles(layout);
  // A hand-written tenure@main keeps its own drop-ins.
  const watchdog = unit === MOVED_UNIT ? [] : watchdogLines(await output('systemctl', 'cat', unit));
  const variables = Object.entries(environment)
    .filter(([key]) => /^\w+$/.test(key) && !NOT_COPIED.test(key))
    .map(([key, value]) => `${key}="${value.replace(/["\\$`]/g, '\\$&')}"\n`);
  const texts = {
    [files.dropIn]: `# Written by tenurectl for an adoption. The daemon exits without PostgreSQL, and stays off while Tenure manages that.
[Service]
ExecCondition=/bin/sh -c 'test ! -e ${formerOff}'
KillMode=process
ExecStop=
RuntimeDirectoryPreserve=yes
`,
    [files.starter]: `[Unit]
Description=Start of the former daemon for tenurectl adopt --rollback

[Path]
PathChanged=${startFormer}
Unit=${unit}

[Install]
WantedBy=multi-user.target
`,
    [files.finisherPath]: `[Unit]
Description=Wait for tenurectl adopt --finish

[Path]
PathExists=${finished}

[Install]
WantedBy=multi-user.target
`,
    [files.finisher]: `[Unit]
Description=Removal of the units for tenurectl adopt --rollback

[Service]
Type=oneshot
ExecStart=/bin/sh -c 'systemctl disable --now --no-reload ${PATH_UNITS.join(' ')}; rm -f ${files.starter} ${files.finisherPath} ${files.finisher}; systemctl daemon-reload'
`,
    [files.variables]: variables.join(''),
    [files.mainDropIn]: `# The variables of ${unit}, which archive_command and the callbacks may need, and its access to the watchdog.
[Service]
EnvironmentFile=-${files.variables}
${watchdog.map((line) => `${line}\n`).join('')}`,
  };
  for (const [path, text] of Object.entries(texts)) {
    await mkdir(dirname(path), { recursive: true });
    await writeAtomically(path, text, path === files.variables ? 0o600 : 0o644);
  }
  // This also reloads the units.
  await output('systemctl', 'enable', '--now', ...PATH_UNITS);
}

export async function restoreFormerUnit(layout: Layout, unit: string): Promise<void> {
  const files = filesOf(layout, unit);
  for (const name of PATH_UNITS)
    if (await exists(join(layout.units, name))) await output('systemctl', 'disable', '--now', name);
  for (const path of Object.values(files)) await rm(path, { force: true });
  await output('systemctl', 'daemon-reload');
}

/** Moves Tenure's daemon to another instance. It is killed, so that its successor takes over the lease and PostgreSQL. */
export async function renameDaemon({ units }: Layout, instance: 'main' | 'former'): Promise<void> {
  const [from, to] = instance === 'main' ? [MOVED_UNIT, MAIN_UNIT] : [MAIN_UNIT, MOVED_UNIT];
  const [mainDropIns, movedDropIns] = [
    join(units, `${MAIN_UNIT}.d`),
    join(units, `${MOVED_UNIT}.d`),
  ];
  if (instance === 'main') await rm(movedDropIns, { recursive: true, force: true });
  else if (await exists(mainDropIns)) await cp(mainDropIns, movedDropIns, { recursive: true });
  await output('systemctl', 'enable', '--no-reload', to);
  await output('systemctl', 'disable', from);
  const pid = Number(await stateOf(from, 'MainPID'));
  // The stop alone would shut PostgreSQL down.
  if (pid > 0) process.kill(pid, 'SIGKILL');
  await output('systemctl', 'stop', from);
  await output('systemctl', 'start', to);
  await output('systemctl', 'reset-failed', from).catch(() => undefined);
}
