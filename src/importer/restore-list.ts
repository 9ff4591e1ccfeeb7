/** Removes excluded objects from the output of `pg_restore --list --verbose`, which is in dependency order. */
import { open } from 'node:fs/promises';
import type { Excluded } from './exclusions.ts';

interface Entry {
  readonly line: string;
  readonly id: string;
  readonly object: string;
  readonly description: string;
  dependencies: readonly string[];
}

async function* entriesOf(file: string): AsyncGenerator<Entry> {
  let entry: Entry | null = null;
  // readline drops the lines that it reads before the iteration begins, so nothing may come between the two.
  for await (const line of (await open(file)).readLines()) {
    const [, id, object = '', description = ''] = /^(\d+); (\d+ \d+) (.*)/s.exec(line) ?? [];
    if (id !== undefined) {
      if (entry !== null) yield entry;
      entry = { line, id, object, description, dependencies: [] };
    } else if (entry !== null && /^;\s+depends on:/.test(line))
      entry.dependencies = line.match(/\d+/g) ?? [];
  }
  if (entry !== null) yield entry;
}

export async function* restoreList(
  file: string,
  { objects, members }: Pick<Excluded, 'objects' | 'members'>,
): AsyncGenerator<string> {
  const [kept, dropped] = [new Set<string>(), new Set<string>()];
  for await (const { line, id, object, description, dependencies } of entriesOf(file)) {
    // The import refreshes the views itself, once foreign servers and event triggers are disabled.
    if (description.startsWith('MATERIALIZED VIEW DATA ')) continue;
    // An extension's member has no entry of its own, but its privileges do.
    const ofMember =
      description.startsWith('ACL ') &&
      dependencies.some((other) => !kept.has(other)) &&
      members.has(/"(?:[^"]|"")*"/.exec(description)?.[0] ?? '');
    if (ofMember || objects.has(object) || dependencies.some((other) => dropped.has(other)))
      dropped.add(id);
    else {
      // There can be millions of large objects.
      if (!/^(BLOB|\w+ - LARGE OBJECT) /.test(description)) kept.add(id);
      yield `${line}\n`;
    }
  }
}
