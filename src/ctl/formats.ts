/** The output formats of `-f`: a table, tsv, json and yaml (C-7.1). */

import { Option } from 'commander';
import { Document, visit } from 'yaml';
import type { Terminal } from '../procedures/terminal.ts';
import { compactJson } from '../store/codec/json.ts';
import { type Column, table } from './table.ts';

export const FORMATS = ['pretty', 'tsv', 'json', 'yaml', 'yml'] as const;
export type Format = (typeof FORMATS)[number];

/** Formats like PyYAML: sorted keys, unindented lists, and single quotes where quotes are needed. */
export function yamlText(value: unknown, flow = false): string {
  const document = new Document(value, { version: '1.1', sortMapEntries: true });
  // Flow style is one line, and only double quotes can escape a line break or a tab.
  if (flow)
    visit(document, {
      Scalar: (_key, node) => {
        if (/[\t\n\r]/.test(String(node.value))) node.type = 'QUOTE_DOUBLE';
      },
    });
  return document.toString({
    indentSeq: false,
    lineWidth: flow ? 0 : 200,
    singleQuote: true,
    flowCollectionPadding: false,
    ...(flow && { collectionStyle: 'flow', doubleQuotedAsJSON: true }),
  });
}

/** Formats like Python: a space after each comma and colon, and only ASCII. */
export function jsonText(value: unknown): string {
  if (typeof value === 'bigint') return String(value);
  if (Array.isArray(value)) return `[${value.map(jsonText).join(', ')}]`;
  if (typeof value === 'object' && value !== null) {
    const entries = Object.entries(value).map(([key, of]) => `${jsonText(key)}: ${jsonText(of)}`);
    return `{${entries.join(', ')}}`;
  }
  return compactJson(value ?? null);
}

function tsvCell(text: string): string {
  return text.replace(/[\t\n\r]/g, (character) => JSON.stringify(character).slice(1, -1));
}

/**
 * Prints rows in the given format. An undefined value is empty in tables, and omitted from objects.
 * @param title shown only in the `pretty` format
 */
export function printRows(
  terminal: Terminal,
  format: Format,
  columns: readonly Column[],
  rows: readonly (readonly unknown[])[],
  title = '',
): void {
  if (format === 'pretty' || format === 'tsv') {
    const texts = rows.map((row) => row.map((value) => String(value ?? '')));
    const lines = [columns.map((column) => column.title), ...texts];
    if (format === 'pretty') terminal.say(table(title, columns, texts));
    else terminal.say(lines.map((line) => line.map(tsvCell).join('\t')).join('\n'));
    return;
  }
  const objects = rows.map((row) => {
    const entries = columns.map((column, index) => [column.title, row[index]] as const);
    return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
  });
  terminal.say(format === 'json' ? jsonText(objects) : yamlText(objects));
}

export function formatOption(): Option {
  return new Option('-f, --format <format>', 'output format').choices(FORMATS).default('pretty');
}
