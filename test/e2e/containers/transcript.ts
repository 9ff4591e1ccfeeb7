/**
 * The `console` blocks of a page of the manual: lines such as `db1$ command`, each followed by its output.
 * In the output, `…` stands for any text in a line, or alone for any number of lines. `<name>` stands for a word,
 * which later commands may use. A time, an LSN, a size and the like are examples, and stand for any value of their kind.
 */

export interface Step {
  readonly machine: string;
  readonly command: string;
  /** No lines: the page does not show the output. */
  readonly output: readonly string[];
}

const PLACEHOLDER = /<([a-z]+)>/g;

/** The kinds of value that differ in every run. Where two begin at the same place, the earlier one counts. */
const EXAMPLE_VALUES = [
  /\d{4}-\d\d-\d\d[ T]\d\d:\d\d(?::\d\d(?:\.\d+)?)?/, // a time, without its zone
  /\b(?:at|from [\d :-]{19} UTC to) [\d :-]{19}(?:\.\d+)? UTC/, // a moment or a span
  /\d{8}-\d{6}F(?:_\d{8}-\d{6}[DI])?/, // a backup
  /\d{8}[-T]\d{6}/, // a time in a file's name
  /\b[0-9A-F]{24}\b/, // a WAL file
  /\b[0-9A-F]{1,8}\/[0-9A-F]{6,8}\b/, // an LSN
  /\b\d{19}\b/, // a system identifier
  /\b\d+(?:\.\d+)? (?:bytes|[kMGT]?B)\b/, // a size
  /\b\d+(?:\.\d+)? (?:ms|s|min|h)\b/, // a duration
  /\b\d+(?:\.\d+)?%/,
  /\btimeline \d+/,
  /\b(?:at least )?[1-9]\d* commits?\b/,
];
const EXAMPLE_VALUE = new RegExp(EXAMPLE_VALUES.map(({ source }) => `(${source})`).join('|'));

/** The steps between a heading and the next heading of any level. */
export function stepsUnder(page: string, heading: string): Step[] {
  const section = page.split(/^#{2,} /m).find((one) => one.startsWith(`${heading}\n`)) ?? '';
  const blocks = section.match(/(?<=^```console\n)[\s\S]*?(?=^```)/gm) ?? [];
  const steps = blocks
    .flatMap((block) => block.split(/^(?=\w+\$ )/m))
    .map((text) => {
      const [, machine, command, output] = /^(\w+)\$ ((?:.*\\\n)*.*)\n([\s\S]*)$/.exec(text) ?? [];
      if (!machine || !command) throw new Error(`"${heading}" has no prompt before: ${text}`);
      return { machine, command, output: linesOf(output ?? '') };
    });
  if (steps.length === 0) throw new Error(`the page has no commands under "${heading}"`);
  return steps;
}

/** Without empty lines and the padding of tables, which depends on the values. */
function linesOf(text: string): string[] {
  return text
    .split('\n')
    .map((line) => line.trim().replace(/\s+/g, ' ').replace(/-{3,}/g, '---'))
    .filter((line) => line !== '');
}

/** The values of the placeholders, or undefined if the output is not what the step shows. */
export function match(step: Step, output: string): Record<string, string> | undefined {
  if (step.output.length === 0) return {};
  const pattern = step.output.map((line) =>
    line === '…' ? '(?:.*\\n)*?' : `${patternOf(line)}\\n`,
  );
  const found = new RegExp(`^${pattern.join('')}$`).exec(`${linesOf(output).join('\n')}\n`);
  return found === null ? undefined : { ...found.groups };
}

function patternOf(line: string): string {
  const literal = (text: string): string =>
    text
      .replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')
      .replace(/ ?… ?/g, '.*')
      .replace(PLACEHOLDER, '(?<$1>\\S+)');
  // split() returns the text before a value, and then one entry for each kind, which is undefined unless it matched.
  const parts: (string | undefined)[] = line.split(EXAMPLE_VALUE);
  return parts
    .map((text, index) => {
      const kind = EXAMPLE_VALUES[(index % (EXAMPLE_VALUES.length + 1)) - 1];
      if (text === undefined) return '';
      return kind === undefined ? literal(text) : `(?:${kind.source})`;
    })
    .join('');
}

export function fill(command: string, values: Readonly<Record<string, string>>): string {
  return command.replace(PLACEHOLDER, (placeholder, name: string) => {
    const value = values[name];
    if (value === undefined) throw new Error(`no earlier output has shown ${placeholder}`);
    return value;
  });
}
