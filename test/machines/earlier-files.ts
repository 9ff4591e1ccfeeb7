/** The main.yml of 0.2.0 for another machine, without backups and PgBouncer, and with places for an operator's edits. */
import { parseDocument } from 'yaml';
import type { Machine, Passwords } from '../../src/machines/settings.ts';
import { ADDRESS, SCOPE, storedText } from '../formats/fixtures.ts';
import { OFFSET } from './site.ts';

export interface Edits {
  /** Lines of YAML, each put at the start of its section. */
  readonly hba?: readonly string[];
  readonly parameters?: readonly string[];
  readonly tenure?: readonly string[];
}

export function earlierMainFile(machine: Machine, passwords: Passwords, edits: Edits): string {
  const text = storedText('0.2.0', 'etc/tenure/main.yml', machine.layout.root)
    .replace(/test-only-(\w+)/g, (_found, role: keyof Passwords) => passwords[role] ?? '')
    .replaceAll(SCOPE, machine.scope)
    .replace(/(?<=127\.8\.0\.1:)\d+/g, (port) =>
      String(Number(port) - OFFSET + machine.cluster.port_offset),
    )
    .replaceAll(ADDRESS, machine.address);
  const document = parseDocument(text, { version: '1.1' });
  document.set('name', machine.name);
  if (machine.bin_dir) document.setIn(['postgresql', 'bin_dir'], machine.bin_dir);
  if (!machine.first) document.delete('bootstrap');
  for (const key of ['backup', 'poolers', 'pooler_password']) document.deleteIn(['tenure', key]);
  const put =
    (indent: string, lines: readonly string[] = []) =>
    (heading: string) =>
      heading + lines.map((line) => `${indent}${line}\n`).join('');
  return document
    .toString({ lineWidth: 0, directives: false })
    .replace(/^ {2}pg_hba:\n/m, put('    ', edits.hba))
    .replace(/^ {2}parameters:\n/m, put('    ', edits.parameters))
    .replace(/^tenure:\n/m, put('  ', edits.tenure));
}
