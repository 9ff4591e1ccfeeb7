/** `show-config`, `edit-config` and `revert-config`. A change is written only if `/config` has not changed since it was read. */

import { createReadStream } from 'node:fs';
import { structuredPatch } from 'diff';
import { messageOf } from '../base/errors.ts';
import { isObject, type Tree, valueAt } from '../base/objects.ts';
import { readable } from '../base/users/kept-files.ts';
import { accessFaults } from '../config/access.ts';
import { withLeaf } from '../config/leaves.ts';
import { isTooDeep, MAX_DEPTH, TOO_DEEP } from '../core/model/input-limits.ts';
import type { ClusterView } from '../core/model/model.ts';
import { SLOT_KEYS } from '../core/model/settings.ts';
import { demotionFaults } from '../core/standby-cluster/section.ts';
import { CtlError } from '../procedures/errors.ts';
import type { Done, Session } from '../procedures/session.ts';
import { limitedText } from '../procedures/terminal.ts';
import { merge } from '../protocol/merge-patch.ts';
import { commandAuthor } from './config/author.ts';
import { type ParseRules, shadowWarnings, withParameterHint } from './config/change-warnings.ts';
import { editedList, LIST_EDITS } from './config/list-edits.ts';
import { yamlText } from './formats.ts';
import { isPretty, type ResultOption, withResult } from './results.ts';

/** The dependencies of `edit-config` besides the session. */
export interface EditTools {
  /** Parses YAML as the daemons do. @throws Error with `source` and the fault */
  readonly parse: (text: string, source: string, warnings?: string[]) => Tree;
  /** One line for each part of a change that can be stored, but will not take effect. `checked`: a member has tried the parameters. */
  readonly warnings?: (before: Tree, after: Tree, checked: boolean) => Promise<readonly string[]>;
  /** One line for each new value that Tenure could not use. `patroni`: members that run Patroni. */
  readonly faults: (before: Tree, after: Tree, patroni: readonly string[]) => readonly string[];
  readonly parseRules: ParseRules;
  /** Converts values with units to plain numbers, which every version of Patroni reads. */
  readonly plain: (values: Tree) => Tree;
  /** Opens the text in an editor. @throws CtlError there is no editor, or it failed */
  readonly edit: (text: string, name: string) => Promise<string>;
  /** Saves the text, so that a failed edit can be recovered. @returns the file's path */
  readonly keep: (text: string, name: string) => string;
}

interface WriteOptions extends ResultOption {
  readonly quiet?: boolean;
  /** False: a failed check on a member is only a warning. */
  readonly check?: boolean;
  readonly wait?: boolean;
  readonly force: boolean;
  readonly dryRun?: boolean;
}

interface Written {
  /** In a dry run: whether the configuration would change. */
  readonly changed: boolean;
  readonly outcome: Done;
}

/** A change that has not been checked yet. */
interface Proposal {
  /** For the configuration history. */
  readonly command: string;
  readonly view: ClusterView;
  readonly before: Tree;
  readonly wanted: Tree;
  readonly notes: readonly string[];
  /** Standard input held the change, and so cannot confirm it. */
  readonly usedInput?: boolean;
}

export interface EditOptions extends WriteOptions {
  /** KEY=VALUE */
  readonly set: readonly string[];
  /** KEY=VALUE, for a parameter of PostgreSQL. */
  readonly pg: readonly string[];
  /** A file to merge into the configuration, or - for standard input. */
  readonly apply?: string;
  /** A file that replaces the configuration. */
  readonly replace?: string;
  /** KEY=ITEM, for a list. */
  readonly add?: readonly string[];
  readonly append?: readonly string[];
  readonly remove?: readonly string[];
}

export async function showConfig({ store, terminal }: Session): Promise<void> {
  terminal.say(yamlText(valuesOf(await store.read())));
}

function valuesOf({ config, initialize, members }: ClusterView): Tree {
  // The cluster name is probably mistyped, and no member would read the configuration.
  if (config.kind === 'absent' && initialize.kind === 'absent' && members.length === 0)
    throw new CtlError('cluster not found in etcd; check the cluster name and namespace');
  if (config.kind === 'garbage')
    throw new CtlError(
      'the config key is not a JSON object; overwrite it with edit-config --replace FILE',
    );
  return config.kind === 'valid' ? config.values : {};
}

export async function editConfig(
  session: Session,
  tools: EditTools,
  options: EditOptions,
): Promise<Done> {
  let outcome: Done = true;
  await withResult(session.terminal, options, async (terminal) => {
    const written = await applyEdit({ ...session, terminal }, tools, options);
    outcome = written.outcome;
    return { changed: written.changed, dryRun: options.dryRun === true };
  });
  return outcome;
}

/** If the edited text cannot be applied, it is saved to a file. */
async function applyEdit(
  session: Session,
  tools: EditTools,
  options: EditOptions,
): Promise<Written> {
  let typed = '';
  const edit: EditTools['edit'] = async (text, name) => {
    typed = await tools.edit(text, name);
    return typed;
  };
  try {
    const proposal = await proposedEdit(session, { ...tools, edit }, options);
    return await replaceConfig(session, tools, proposal, options);
  } catch (error) {
    if (typed.trim() === '') throw error;
    const file = tools.keep(typed, session.scope);
    const why = messageOf(error).replace(/\.$/, '');
    throw new CtlError(`${why}\nyour edits are saved in ${file}`, { cause: error });
  }
}

async function proposedEdit(
  session: Session,
  tools: EditTools,
  options: EditOptions,
): Promise<Proposal> {
  const view = await session.store.read();
  const before =
    options.replace !== undefined && view.config.kind === 'garbage' ? {} : valuesOf(view);
  const notes: string[] = [];
  const parse: EditTools['parse'] = (yaml, source) => tools.parse(yaml, source, notes);
  const wanted = await changed(session, { ...tools, parse }, options, before);
  const { hasWithheld, WITHHELD } = await import('../config/withheld-secrets.ts');
  if (hasWithheld(wanted) && !hasWithheld(before))
    throw new CtlError(`a value contains "${WITHHELD}" from config-history; put in the real value`);
  const usedInput = options.apply === '-' || options.replace === '-';
  return { command: 'edit-config', view, before, wanted, notes, usedInput };
}

/** Without `to`, returns to the version before the present one. */
export async function revertConfig(
  session: Session,
  tools: EditTools,
  options: WriteOptions & { readonly to?: number },
): Promise<Done> {
  const [{ readVersions }, { planRevert }] = await Promise.all([
    import('./config/history.ts'),
    import('./config/revert-plan.ts'),
  ]);
  const { view, versions, current } = await readVersions(session);
  const to = options.to ?? versions.find(({ revision }) => revision !== current)?.revision;
  if (to === undefined) throw new CtlError('no earlier version of the configuration is recorded');
  const before = view.config.kind === 'garbage' ? {} : valuesOf(view);
  const { config, warnings } = planRevert(
    versions,
    to,
    view.config.kind === 'valid' ? before : null,
  );
  if (!options.quiet) session.terminal.say(`Returning to revision ${to}`);
  const command = `revert-config --to ${to}`;
  const proposal = { command, view, before, wanted: config, notes: warnings };
  return (await replaceConfig(session, tools, proposal, options)).outcome;
}

async function replaceConfig(
  session: Session,
  tools: EditTools,
  { command, view, before, wanted, notes, usedInput }: Proposal,
  options: WriteOptions,
): Promise<Written> {
  const { store, terminal } = session;
  const text = yamlText(before);
  const warn = (lines: readonly string[] = []): void => {
    for (const line of lines) terminal.warn(`Warning: ${line}`);
  };
  const after = tools.plain(wanted);
  // Checked first, because later messages could repeat a secret.
  const secrets = (await import('../config/secret-faults.ts')).secretFaults(before, after);
  if (secrets.length > 0) throw new CtlError(secrets.join('; '));
  warn(notes);
  const newText = yamlText(after);
  if (text === newText) {
    if (!options.quiet) terminal.say('Not changed');
    return { changed: false, outcome: true };
  }
  if (!options.quiet) showDifference(session, text, newText);
  const ours = view.members.filter(({ tenure }) => tenure !== null);
  const patroni = view.members.filter(({ tenure }) => tenure === null).map(({ name }) => name);
  const faults = [
    ...(ours.length === 0 ? [] : tools.faults(before, after, patroni)),
    ...demotionFaults(before, after, view.members),
    ...accessFaults(before, after, view),
  ];
  if (faults.length > 0) throw new CtlError(faults.join('; '));
  const { checkMembers, reportRollout } = await import('./config/rollout.ts');
  const change = { before, after };
  const checks =
    ours.length > 0 ? await checkMembers(session, view, change, options.check !== false) : null;
  const checked = [...(checks?.values() ?? [])].some((check) => typeof check !== 'string');
  // Patroni knows keys that Tenure does not.
  const knowsKeys = ours.length > 0 || patroni.length === 0;
  const ineffective = (knowsKeys && (await tools.warnings?.(before, after, checked))) || [];
  const warnings = [
    ...ineffective.map(withParameterHint),
    ...shadowWarnings(change, tools.parseRules),
    ...(view.otherSite
      ? (await import('./sites/edit-warnings.ts')).siteRoleWarnings(change, view)
      : []),
    ...(await import('./config/failover-warnings.ts')).failoverWarnings(change),
    ...(view.adoption
      ? (await import('./config/adoption-warnings.ts')).lostServerWarnings(change)
      : []),
  ];
  warn(warnings);
  if (options.dryRun) {
    terminal.say('Dry run, nothing was changed.');
    return { changed: true, outcome: true };
  }
  if (usedInput && !options.force && isPretty(options)) {
    terminal.say('Use --force option to apply changes');
    return { changed: false, outcome: false };
  }
  if (!options.force && !(await terminal.confirm('Apply these changes?')))
    return { changed: false, outcome: true };
  const modRevision = view.config.kind === 'absent' ? 0 : view.config.modRevision;
  if (!(await store.replaceConfig(after, modRevision, commandAuthor(command))))
    throw new CtlError('Config modification aborted due to concurrent changes');
  terminal.say('Configuration changed');
  if (checks === null || options.wait === false) return { changed: true, outcome: true };
  const written = { change, checks, warned: warnings.length > 0 };
  return { changed: true, outcome: await reportRollout(session, written, options.quiet === true) };
}

/** The lines of `diff -u`, without file names; [] when the texts are the same. */
export function difference(before: string, after: string): readonly string[] {
  const terminated = (text: string): string => `${text.trimEnd()}\n`;
  const range = (start: number, length: number): string =>
    length === 1 ? `${start}` : `${start},${length}`;
  const { hunks } = structuredPatch('', '', terminated(before), terminated(after), '', '', {
    context: 3,
  });
  const lines = hunks.flatMap((hunk) => [
    `@@ -${range(hunk.oldStart, hunk.oldLines)} +${range(hunk.newStart, hunk.newLines)} @@`,
    ...hunk.lines,
  ]);
  return lines.length === 0 ? [] : ['--- ', '+++ ', ...lines];
}

function showDifference({ terminal }: Session, before: string, after: string): void {
  const colours: Readonly<Record<string, number>> = { '-': 31, '+': 32, '@': 36 };
  for (const line of difference(before, after)) {
    const colour = terminal.isScreen ? colours[line.slice(0, 1)] : undefined;
    terminal.say(colour === undefined ? line : `\u001b[${colour}m${line}\u001b[0m`);
  }
}

/**
 * Applies `--replace`, `--apply` and single values in patronictl's order, then list items. Without any, opens an
 * editor.
 */
async function changed(
  { scope, terminal }: Session,
  tools: EditTools,
  options: EditOptions,
  before: Tree,
): Promise<Tree> {
  // Empty input, as from a failed program in a pipe, must not erase the configuration.
  const parsed = (text: string, source: string): Tree => {
    const values = tools.parse(text, source);
    if (Object.keys(values).length > 0) return values;
    throw new CtlError(`${source} is empty; the configuration was not changed`);
  };
  const read = async (file: string): Promise<Tree> =>
    parsed(file === '-' ? await terminal.input() : await contents(file), file);
  const { apply, replace } = options;
  const pairs = [
    ...options.set,
    ...options.pg.map((pair) => `postgresql.parameters.${pair.trim()}`),
  ];
  const items = LIST_EDITS.flatMap((edit) => {
    const given = options[edit] ?? [];
    // Several items that are put first keep their order.
    return (edit === 'add' ? given.toReversed() : given).map((pair) => ({ edit, pair }));
  });
  if (apply === undefined && replace === undefined && pairs.length + items.length === 0) {
    const text = await tools.edit(yamlText(before), scope);
    return Object.keys(before).length === 0
      ? tools.parse(text, 'the edited text')
      : parsed(text, 'the edited text');
  }
  let values = replace === undefined ? before : replacement(await read(replace));
  if (apply !== undefined) {
    const patch = await read(apply);
    for (const [key, name] of bareSlots(patch)) {
      if (isObject(values[key]) && Object.hasOwn(values[key], name)) continue;
      terminal.warn(
        `Warning: ${key}.${name} has no value, which removes a key in --apply; to create the slot, write {type: physical}`,
      );
    }
    values = merge(values, patch);
  }
  for (const pair of pairs) values = withPair(values, pair, tools.parse);
  for (const { edit, pair } of items) values = withItem(values, edit, pair);
  return values;
}

/** The item is text, not YAML, so that a pg_hba rule needs no further quotes. */
function withItem(values: Tree, edit: (typeof LIST_EDITS)[number], pair: string): Tree {
  const [, key, item] = /^\s*([\w.-]{1,100})\s*=\s*(\S.*)$/.exec(pair) ?? [];
  if (key === undefined || item === undefined)
    throw new CtlError(
      `--${edit} needs KEY=ITEM in one line, such as postgresql.pg_hba='host all bob all reject'`,
    );
  const keys = keysOf(key);
  if (keys.length >= MAX_DEPTH) throw new CtlError(`${keys[0]} would be ${TOO_DEEP}`);
  const managed = valueAt(values, ['postgresql', 'pg_hba']) !== undefined;
  const list = valueAt(values, keys) ?? undefined;
  return withLeaf(values, keys, editedList({ key, list, managed }, edit, item));
}

/** Permanent slots that are named without a value. */
function bareSlots(values: Tree): readonly (readonly [key: string, name: string])[] {
  return SLOT_KEYS.flatMap((key) =>
    Object.entries(isObject(values[key]) ? values[key] : {})
      .filter(([, value]) => value === null)
      .map(([name]) => [key, name] as const),
  );
}

/** Keys without a value are dropped, except among permanent slots, where they name physical slots. */
function replacement(values: Tree): Tree {
  const slots = SLOT_KEYS.filter((key) => isObject(values[key])).map((key) => [key, values[key]]);
  return { ...merge({}, values), ...Object.fromEntries(slots) };
}

async function contents(file: string): Promise<string> {
  try {
    return await limitedText(createReadStream(readable(file)), 'the file');
  } catch (error) {
    throw new CtlError(`${file} cannot be read: ${messageOf(error)}`);
  }
}

/** The value is YAML. Null removes the key, and every map that becomes empty. */
function withPair(values: Tree, pair: string, parse: EditTools['parse']): Tree {
  const [, path = '', text = ''] = /^\s*([^=]*?)\s*=(.*)$/s.exec(pair) ?? [];
  if (path === '')
    throw new CtlError(`Invalid parameter setting ${pair}: allowed: KEY=VALUE, such as ttl=30`);
  const keys = keysOf(path);
  // The parser recognizes a secret by its key, and keeps it out of messages.
  const key = keys.at(-1) ?? '';
  const { [key]: value = null } = parse(`${JSON.stringify(key)}: ${text}`, path);
  if (keys.length > MAX_DEPTH || isTooDeep(value, MAX_DEPTH - keys.length))
    throw new CtlError(`${keys[0]} would be ${TOO_DEEP}`);
  return withLeaf(values, keys, value ?? undefined);
}

/** Names of PostgreSQL's parameters may have dots. */
function keysOf(path: string): readonly string[] {
  const [, parameter] = /^postgresql\.parameters\.(.+)$/.exec(path) ?? [];
  return parameter === undefined ? path.split('.') : ['postgresql', 'parameters', parameter];
}
