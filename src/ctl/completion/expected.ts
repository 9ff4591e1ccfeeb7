/**
 * Derives from the commander program what is valid at the cursor. An argument or an option's value
 * is completed by its choices, or by its placeholder: `file`, `directory`, `cluster` or `member`.
 */
import { type Command, Help, type Option } from 'commander';

export type Kind = 'file' | 'directory' | 'cluster' | 'member';

export interface Word {
  readonly text: string;
  readonly description?: string;
}

export interface Expected {
  readonly words: readonly Word[];
  readonly kinds: readonly Kind[];
  /** `--option=`, if the word at the cursor begins with that. */
  readonly prefix: string;
  /** The cluster that the line names. */
  readonly cluster: string | undefined;
  /** The arguments so far. */
  readonly operands: readonly string[];
  /** The program's own options so far, by their long flag. A flag without a value has ''. */
  readonly globals: ReadonlyMap<string, string>;
}

type Offer = Pick<Expected, 'words' | 'kinds'>;

interface Position {
  command: Command;
  /** The option whose value comes next. */
  option: Option | undefined;
  optionsEnded: boolean;
  /** The line has `help`, after which only a command's name follows. */
  help: boolean;
  readonly operands: string[];
  readonly globals: Map<string, string>;
}

interface Slot extends Offer {
  readonly variadic: boolean;
  /** It is optional and precedes a required argument, as in `[cluster] <member>`. */
  readonly skippable: boolean;
}

const KINDS: readonly Kind[] = ['file', 'directory', 'cluster', 'member'];
/** Their placeholder is `<name>`, as in patronictl. */
const MEMBER_OPTIONS = ['member', 'leader', 'candidate', 'primary', 'master'];
const NOTHING: Offer = { words: [], kinds: [] };

export function expectedAt(program: Command, words: readonly string[], current: string): Expected {
  const position = walk(program, words);
  const { command, operands, globals } = position;
  const open = position.option === undefined && !position.optionsEnded;
  const prefix = (open && /^--[^=]+=/.exec(current)?.[0]) || '';
  const option = prefix === '' ? position.option : find(command, prefix.slice(0, -1));
  const slots = slotsOf(command);
  let offer: Offer;
  if (option !== undefined) offer = valuesOf(option);
  else if (prefix !== '') offer = NOTHING;
  else if (open && current.startsWith('-')) offer = optionsOf(command);
  else if (command.commands.length > 0) offer = operands.length > 0 ? NOTHING : commandsOf(command);
  else offer = position.help ? NOTHING : merged(slotsAt(slots, operands.length));
  // In `drain n1 --candidate`, the only argument is not the cluster.
  const omitted = option !== undefined && slots[0]?.skippable && operands.length < slots.length;
  const cluster = slots[0]?.kinds.includes('cluster') && !omitted ? operands[0] : undefined;
  return { words: offer.words, kinds: offer.kinds, prefix, cluster, operands, globals };
}

function walk(program: Command, words: readonly string[]): Position {
  const at: Position = {
    command: program,
    option: undefined,
    optionsEnded: false,
    help: false,
    operands: [],
    globals: new Map(),
  };
  const give = (option: Option, value: string | undefined): void => {
    at.option = option.required && value === undefined ? option : undefined;
    if (program.options.includes(option)) at.globals.set(option.long ?? '', value ?? '');
  };
  for (const word of words) {
    if (at.option !== undefined) give(at.option, word);
    else if (at.optionsEnded || !/^-./.test(word)) enter(at, word);
    else if (word === '--') at.optionsEnded = true;
    else for (const [option, value] of optionsIn(at.command, word)) give(option, value);
  }
  return at;
}

function enter(at: Position, word: string): void {
  const { commands } = at.command;
  const next = commands.find((command) => [command.name(), ...command.aliases()].includes(word));
  if (next !== undefined) at.command = next;
  else if (word === 'help' && commands.length > 0) at.help = true;
  else at.operands.push(word);
}

/** The options in a word such as `--role=replica`, `-ke` or `-ctenure.yml`, with their values. */
function optionsIn(command: Command, word: string): [Option, string | undefined][] {
  const [, long, value] = /^(--[^=]+)(?:=(.*))?$/s.exec(word) ?? [];
  const option = find(command, long ?? word.slice(0, 2));
  if (option === undefined) return [];
  if (long !== undefined || word.length === 2) return [[option, value]];
  if (option.required) return [[option, word.slice(2)]];
  return [[option, undefined], ...optionsIn(command, `-${word.slice(2)}`)];
}

function lineage(command: Command | null): Command[] {
  return command === null ? [] : [command, ...lineage(command.parent)];
}

function find(command: Command, flag: string): Option | undefined {
  return lineage(command)
    .flatMap(({ options }) => options)
    .find(({ long, short }) => flag === long || flag === short);
}

function commandsOf(command: Command): Offer {
  const words = new Help()
    .visibleCommands(command)
    .map((one) => ({ text: one.name(), description: one.description() }));
  return { words, kinds: [] };
}

function optionsOf(command: Command): Offer {
  // After a command such as `query`, the options of the program are not accepted.
  const [, ...parents] = lineage(command);
  const shadows = command.options.some(({ short }) => short && parents.some((p) => find(p, short)));
  const words = [command, ...(shadows ? [] : parents)]
    .flatMap((owner) => new Help().visibleOptions(owner))
    .map(({ long, short, description }) => ({ text: long ?? short ?? '', description }));
  return { words, kinds: [] };
}

function valuesOf(option: Option): Offer {
  if (option.argChoices !== undefined) return literal(option.argChoices);
  if (MEMBER_OPTIONS.includes(option.name())) return { words: [], kinds: ['member'] };
  return placeholder(/<(.+)>/.exec(option.flags)?.[1] ?? '');
}

/** From the usage line, which is more exact than the arguments where a command sorts them itself. */
function slotsOf(command: Command): Slot[] {
  const written = (command.usage().match(/<[^>]+>|\[[^\]]+\]/g) ?? []).filter(
    (text) => text !== '[options]',
  );
  return written.map((text, index) => {
    const name = text.slice(1, -1).replace(/\.\.\.$/, '');
    const choices = command.registeredArguments.find((one) => one.name() === name)?.argChoices;
    return {
      ...(choices === undefined ? placeholder(name) : literal(choices)),
      variadic: text.includes('...'),
      skippable: text.startsWith('[') && written.slice(index).some((next) => next.startsWith('<')),
    };
  });
}

/** The slots that the argument after `count` others can fill. */
function slotsAt([first, ...rest]: readonly Slot[], count: number): Slot[] {
  if (first === undefined) return [];
  if (count === 0) return [first, ...(first.skippable ? slotsAt(rest, 0) : [])];
  return slotsAt(first.variadic ? [first, ...rest] : rest, count - 1);
}

function placeholder(name: string): Offer {
  const alternatives = name.split(/\s*\|\s*/);
  const kinds = KINDS.filter((kind) => alternatives.some((one) => one.replace(/s$/, '') === kind));
  return kinds.length === 0 && alternatives.length > 1
    ? literal(alternatives)
    : { words: [], kinds };
}

function literal(texts: readonly string[]): Offer {
  return { words: texts.map((text) => ({ text })), kinds: [] };
}

function merged(offers: readonly Offer[]): Offer {
  return {
    words: offers.flatMap(({ words }) => words),
    kinds: offers.flatMap(({ kinds }) => kinds),
  };
}
