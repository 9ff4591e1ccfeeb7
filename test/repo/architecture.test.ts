/** The shape of the code, kept by a test: directions of imports, true documents. */
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { loadConfig } from '../../src/config/index.ts';

const root = resolve(import.meta.dirname, '../..');

function files(folder: string): string[] {
  return readdirSync(join(root, folder), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && /\.tsx?$/.test(entry.name))
    .map((entry) => relative(root, join(entry.parentPath, entry.name)))
    .sort();
}

const text = (file: string): string => readFileSync(join(root, file), 'utf8');

/** The project's files that `file` imports, statically or on demand. */
function imports(file: string): { to: string; typeOnly: boolean }[] {
  const statement =
    /(?:^(?:import|export)\s+(type\s+)?[^;']*?from\s+|^import\s+|\bimport\(\s*)'(\.[^']+)'/gm;
  return [...text(file).matchAll(statement)].map((match) => ({
    to: join(dirname(file), match[2] as string),
    typeOnly: match[1] !== undefined,
  }));
}

function reachedFrom(entries: readonly string[]): string[] {
  const reached = new Set(entries);
  for (const file of reached) for (const { to } of imports(file)) reached.add(to);
  return [...reached];
}

const ARCHITECTURE = text('docs/contributing/architecture.md');
const quoted = (cell = ''): string[] => cell.split('`').filter((_part, index) => index % 2 === 1);

/** What each folder of src may import besides itself, from the manual's table. `X types` allows `import type` only. */
const MAY_IMPORT: Record<string, string[]> = {};
const table = ARCHITECTURE.split('| Folder in `src/`')[1]?.split('\n\n')[0] ?? '';
for (const [, folder = '', cell = ''] of table.matchAll(/^\| `(.+?)` \|.*\|(.*)\|$/gm)) {
  const [whole, types] = cell.split(/types of/i);
  MAY_IMPORT[folder] = [
    ...(cell.includes('Only') ? [] : ['core', 'base']),
    ...(cell.includes('All above') ? Object.keys(MAY_IMPORT) : quoted(whole)),
    ...quoted(types).map((name) => `${name} types`),
  ];
}

const folderOf = (file: string): string => relative('src', file).split('/')[0] as string;

/** One path for each import that closes a cycle. Imports of types count. */
function cycles(sources: readonly string[]): string[] {
  const found: string[] = [];
  const unvisited = new Set(sources);
  const visit = (file: string, path: readonly string[]): void => {
    if (path.includes(file)) found.push([...path.slice(path.indexOf(file)), file].join(' -> '));
    else if (unvisited.delete(file)) for (const { to } of imports(file)) visit(to, [...path, file]);
  };
  for (const file of sources) visit(file, []);
  return found;
}

describe('the architecture', () => {
  it('has an import rule for every folder', () => {
    expect(new Set(files('src').map(folderOf))).toEqual(new Set(Object.keys(MAY_IMPORT)));
  });

  it('has imports in one direction only', () => {
    const wrong = files('src').flatMap((file) => {
      const allowed = [folderOf(file), ...(MAY_IMPORT[folderOf(file)] ?? [])];
      return imports(file)
        .filter(({ to }) => !allowed.includes(folderOf(to)))
        .filter(({ to, typeOnly }) => !(typeOnly && allowed.includes(`${folderOf(to)} types`)))
        .map(({ to }) => `${file} imports ${to}`);
    });
    expect(wrong).toEqual([]);
  });

  it("keeps tenure-machine's service above the folders of the programs", () => {
    const users = files('src/machines').filter(
      (file) =>
        !file.startsWith('src/machines/service/') &&
        imports(file).some(({ to }) => to.startsWith('src/machines/service/')),
    );
    expect(users).toEqual([]);
  });

  it.each([
    ['src/agent.ts', /^src\/(ctl|procedures|machines\/(service|haproxy))\//],
    ['src/machine.ts', /^src\/(ctl|procedures|daemon|ha)\//],
  ])('lets %s reach nothing of %s', (entry, forbidden) => {
    expect(reachedFrom([entry]).filter((file) => forbidden.test(file))).toEqual([]);
  });

  it("keeps the tests' time scale from the lease, the fence, the takeover and the HA loop", () => {
    const scale = 'src/base/time-scale.ts';
    const users = files('src').filter((file) => imports(file).some(({ to }) => to === scale));
    const allowed = /^src\/(health|daemon\/health|notify|machines)\//;
    expect(users.filter((file) => !allowed.test(file))).toEqual([]);
    const guarded = ['core', 'ha', 'fence', 'store', 'peers'].flatMap((one) => files(`src/${one}`));
    // The HA loop of a machine calls it before each cycle.
    guarded.push('src/machines/recovery/daemon-check.ts');
    expect(reachedFrom(guarded).filter((file) => users.includes(file))).toEqual([]);
    expect(files('src').filter((file) => text(file).includes('TENURE_TEST_'))).toEqual([scale]);
  });

  it('has commands that only cli.ts imports', () => {
    const users = Object.keys(MAY_IMPORT).filter((one) =>
      MAY_IMPORT[one]?.some((name) => name.startsWith('ctl')),
    );
    expect(users).toEqual(['cli.ts']);
  });

  it.each(['src', 'scripts/bench'])('has no import cycle in %s', (folder) => {
    expect(cycles(files(folder))).toEqual([]);
  });

  it('has a client that needs no library but pg and cockatiel', () => {
    const libraries = files('src/client').flatMap(
      (file) => text(file).match(/(?<=from ')(?!\.|node:)[^']+/g) ?? [],
    );
    expect(new Set(libraries)).toEqual(new Set(['pg', 'cockatiel']));
  });

  it('has a pure core: nothing from outside, no clock, no promise', () => {
    const impure = files('src/core').filter((file) =>
      /from '(?!\.)|\bDate\b|Temporal\.Now|performance\.|process\.|setTimeout|\bPromise\b|\basync\b|\bawait\b/.test(
        text(file).replace(/\/\*[\s\S]*?\*\/|\/\/.*$/gm, ''),
      ),
    );
    expect(impure).toEqual([]);
  });

  it('spawns tools, the server and its guard in one place each', () => {
    const spawners = files('src').filter((file) =>
      /from '(?:execa|node:child_process)'/.test(text(file)),
    );
    expect(
      spawners.every((file) =>
        [
          'src/postgres/exec/run.ts',
          'src/postgres/process/postmaster.ts',
          'src/postgres/damage/log-relay.ts',
          'src/fence/guard-start.ts',
          'src/ctl/editor.ts',
        ].includes(file),
      ),
      spawners.join(),
    ).toBe(true);
  });

  it('never goes through a shell: no string made of data is read as a command', () => {
    const shells =
      /\bshell\s*:\s*(?:true|['"`])|(?<!\.)\bexec(?:Sync|File|FileSync)?\(|\bspawn(?:Sync)?\(|\bnode:vm\b|\beval\(|new Function\(|['"`](?:\/bin\/)?(?:ba|da)?sh['"`]/;
    // Its other functions read command lines.
    const commands = /import (?!\{ execa \}).*from 'execa'/;
    // archive_command and restore_command are shell commands by PostgreSQL's definition.
    const checked = files('src').filter((file) => file !== 'src/postgres/archive/commands.ts');
    const found = checked.flatMap((file) =>
      text(file)
        .split('\n')
        .filter((line) => !/^\s*(?:\*|\/\/|\/\*)/.test(line))
        .filter((line) => shells.test(line) || commands.test(line))
        .map((line) => `${file}: ${line.trim()}`),
    );
    expect(found).toEqual([]);
    expect(text('bin/tenure-guard')).not.toMatch(
      /\bsystem\b\s*[(\s]['"$]|\bqx\b|^[^#]*`|\bexec\b\s*[({'"$]/m,
    );
  });

  it('talks to etcd and to PostgreSQL in one place each', () => {
    const quoting = /import \{( escape\w+( as \w+)?,?)+ \} from 'pg'/;
    const outside = (library: string, folder: string): string[] =>
      files('src').filter(
        (file) =>
          !file.startsWith(folder) && text(file).replace(quoting, '').includes(`from '${library}'`),
      );
    expect(outside('etcd3', 'src/store/')).toEqual([]);
    expect(
      outside('pg', 'src/postgres/').filter(
        (file) => !['client', 'importer'].includes(folderOf(file)),
      ),
    ).toEqual([]);
  });

  it('has an example configuration without a fault', () => {
    const { warnings } = loadConfig(join(root, 'config.example.yaml'), {});
    expect(warnings).toEqual([]);
  });

  it('has a README whose commands exist', () => {
    const { scripts } = JSON.parse(text('package.json')) as { scripts: Record<string, string> };
    const named = [...text('README.md').matchAll(/npm run ([a-z0-9:-]+)/g)].map(
      (match) => match[1] as string,
    );
    expect(named.length).toBeGreaterThan(1);
    expect(named.filter((name) => scripts[name] === undefined)).toEqual([]);
  });
});
