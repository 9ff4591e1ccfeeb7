/** Gives HAProxy the admitted networks through its runtime API, which keeps its sessions and its checks. */
import { readFile } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import { clock } from '../../base/clock.ts';
import { writeIfChanged } from '../../base/files.ts';
import { ALL_NETWORKS, IPV4_MAPPED, subtract } from '../../base/net/networks.ts';
import { pollUntil } from '../../base/wait.ts';
import { type Admitted, proxyDuty } from '../client-networks.ts';
import type { Duty, DutyContext } from '../duty.ts';
import type { Layout } from '../layout.ts';
import type { Machine } from '../settings.ts';
import { processesOf } from '../system/processes.ts';
import { checkHaproxyFile, editHaproxyFile } from './edit.ts';
import { reloadHaproxy } from './restart.ts';
import { addAfterHeading, headingOf, sectionsOf } from './sections.ts';
import { askHaproxy } from './socket.ts';
import { clientsRule, indented } from './template.ts';

const RELOAD_MS = 10_000;
/** A request must fit into HAProxy's buffer. */
const BATCH = 32;
const NO_ANSWER = /^$/;

async function currentWorker(layout: Layout): Promise<number> {
  const pid = (await askHaproxy(layout, ['show info'])).find((line) => line.startsWith('Pid:'));
  if (pid === undefined) throw new Error('HAProxy does not report its process id');
  return Number(pid.slice('Pid:'.length));
}

/** Null: the running configuration does not use the file. */
async function loadedPatterns(layout: Layout): Promise<string[] | null> {
  const lines = await askHaproxy(layout, [`show acl ${layout.haproxyClients}`], /^0x|^Unknown ACL/);
  return lines[0]?.startsWith('Unknown') ? null : lines.map((line) => line.split(' ')[1] ?? '');
}

/** The commit replaces all patterns at once. */
async function loadPatterns(layout: Layout, patterns: readonly string[]): Promise<void> {
  const file = layout.haproxyClients;
  const [created = ''] = await askHaproxy(layout, [`prepare acl ${file}`], /^New version created/);
  const version = `@${created.split(' ').at(-1)} ${file}`;
  const commands = patterns.map((pattern) => `add acl ${version} ${pattern}`);
  for (let index = 0; index < commands.length; index += BATCH)
    await askHaproxy(layout, commands.slice(index, index + BATCH), NO_ANSWER);
  await askHaproxy(layout, [`commit acl ${version}`], NO_ANSWER);
}

export class HaproxyClients {
  readonly #log: (line: string) => void;
  /** The text of a reload that failed, so that it is not repeated. */
  #attempted = '';
  /** The worker that runs without a rule that has since been added to the file. */
  #outdated: number | null = null;

  constructor(log: (line: string) => void) {
    this.#log = log;
  }

  async apply(machine: Machine, admitted: Admitted): Promise<void> {
    const { layout } = machine;
    await writeIfChanged(layout.haproxyClients, haproxyClientsText(admitted), 0o600);
    const added =
      admitted !== null &&
      (await editHaproxyFile(layout, (text) => withClientsRule(machine, text)));
    if (processesOf(layout, 'haproxy').length === 0) return;
    if (added) this.#outdated = await currentWorker(layout);
    const loaded = await loadedPatterns(layout);
    const patterns = haproxyPatterns(admitted);
    if (loaded !== null && !isDeepStrictEqual(loaded.toSorted(), patterns.toSorted()))
      await loadPatterns(layout, patterns);
    if (admitted !== null && !(await this.#hasRule(layout))) await this.#reload(machine);
  }

  /** Only a reload can add the rule to a section. Open sessions stay with the former worker. */
  async #reload(machine: Machine): Promise<void> {
    const { layout } = machine;
    await checkHaproxyFile(layout.haproxy);
    const text = await readFile(layout.haproxy, 'utf8');
    const failure = new Error(
      `HAProxy has not reloaded ${layout.haproxy}; see its log, and restart tenure-haproxy`,
    );
    if (this.#attempted === text) throw failure;
    this.#attempted = text;
    await reloadHaproxy(machine);
    // For a moment, the former worker still answers.
    const hasRule = (): Promise<boolean> => this.#hasRule(layout).catch(() => false);
    if (!(await pollUntil(clock, { limitMs: RELOAD_MS }, hasRule))) throw failure;
    this.#attempted = '';
    this.#log(`reloaded HAProxy with the rule for tenure.client_networks in ${layout.haproxy}`);
  }

  async #hasRule(layout: Layout): Promise<boolean> {
    return (
      (await currentWorker(layout)) !== this.#outdated && (await loadedPatterns(layout)) !== null
    );
  }
}

/** HAProxy also tries an IPv4 client's mapped address, so that ::/0 would admit all of IPv4. */
export function haproxyPatterns(admitted: Admitted): readonly string[] {
  return admitted === null ? ALL_NETWORKS : [...new Set(subtract(admitted, [IPV4_MAPPED]))];
}

export function haproxyClientsText(admitted: Admitted): string {
  const header =
    '# Written by tenure-machine. Change tenure.client_networks with tenurectl edit-config.';
  return `${[header, ...haproxyPatterns(admitted)].join('\n')}\n`;
}

/**
 * Adds the rule to each section that leads clients to PostgreSQL, and keeps the rest of the file. This is no migration,
 * because the operator can add such a section at any time, and no conflicting edit may leave a port open.
 * @throws Error there is no such section
 */
export function withClientsRule(
  { layout, ports }: Pick<Machine, 'layout' | 'ports'>,
  text: string,
): string {
  const rule = clientsRule(layout.haproxyClients);
  const route = new RegExp(
    `^\\s*((listen|default_backend|use_backend)\\s+(primary|replicas)(\\s|$)|server\\s+\\S+\\s+\\S+:(${ports.postgres}|${ports.pgbouncer})\\b|bind\\s+\\S*:(${ports.primary}|${ports.replicas})\\b)`,
    'm',
  );
  // Only HAProxy itself connects to the frontend "retry" ("agent" before migration 3), and only PgBouncer to the queue.
  const takesClients = (section: string): boolean =>
    /^(listen|frontend) (?!(agent|retry|pool-\w+)$)/.test(headingOf(section)) &&
    route.test(section);
  const sections = sectionsOf(text);
  if (!sections.some(takesClients))
    throw new Error(`${layout.haproxy} has no section for port ${ports.primary}`);
  return sections
    .map((section) => {
      const first = section.split('\n').find((line) => /^\s*tcp-request\s+session\s/.test(line));
      if (!takesClients(section) || first?.trim().startsWith(rule)) return section;
      return addAfterHeading(section, indented([rule]));
    })
    .join('');
}

export function haproxyClientsDuty(context: DutyContext): Duty {
  const haproxy = new HaproxyClients(context.log);
  return proxyDuty(context, 'HAProxy', (machine, admitted) => haproxy.apply(machine, admitted));
}
