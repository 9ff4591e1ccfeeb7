/** Changes the machines' HAProxy between the rules of `init` in this checkout and in another commit. */
import { existsSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { execa } from 'execa';
import * as present from '../../../src/machines/haproxy/config.ts';
import { RULES_VERSION, VERSION_VARIABLE } from '../../../src/machines/haproxy/template.ts';
import { DEFAULT_PORTS, layoutOf } from '../../../src/machines/layout.ts';
import type { Machine as Settings } from '../../../src/machines/settings.ts';
import type { Machines } from '../../../test/e2e/containers/machines.ts';
import type { Subject } from '../rows.ts';
import { write } from './cluster.ts';

const CHECKOUT = resolve(import.meta.dirname, '../../..');
const MODULES = ['src/machines/haproxy/config.ts', 'src/machines/files/haproxy-config.ts'];
/** tenure-machine would overwrite the script at its usual path. */
const LAYOUT = { ...layoutOf('/'), haproxyScript: '/etc/tenure/benchmark.lua' };

export interface Rules extends Subject {
  readonly config: Pick<typeof present, 'haproxyConfig' | 'withServers'>;
  readonly script: string;
}

export async function presentRules(): Promise<Rules> {
  return { label: 'Present rules', config: present, script: await present.haproxyScript() };
}

export async function rulesOf(commit: string): Promise<Rules> {
  const folder = mkdtempSync(join(tmpdir(), 'tenure-baseline-'));
  try {
    const git = ['-C', CHECKOUT, '-c', `safe.directory=${CHECKOUT}`];
    const archive = join(folder, 'source.tar');
    await execa('git', [...git, 'archive', '-o', archive, commit, 'src', 'deploy', 'package.json']);
    await execa('tar', ['-xf', archive, '-C', folder]);
    symlinkSync(join(CHECKOUT, 'node_modules'), join(folder, 'node_modules'));
    const path = MODULES.map((one) => join(folder, one)).find((one) => existsSync(one));
    if (path === undefined) throw new Error(`--baseline: ${commit} has no tenurectl init`);
    const config: Rules['config'] & Partial<typeof present> = await import(path);
    return { label: `Rules of ${commit}`, config, script: (await config.haproxyScript?.()) ?? '' };
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** Restarts every HAProxy, so that no process with the other rules stays. */
export async function useRules(machines: Machines, { config, script }: Rules): Promise<void> {
  const servers = machines.all.map(({ name, address }, index) => ({
    name,
    address,
    slot: index + 1,
    witness: false,
  }));
  const changes = machines.all.map(async (machine) => {
    const settings = { address: machine.address, layout: LAYOUT, ports: DEFAULT_PORTS } as Settings;
    // With the present version, tenure-machine does not migrate the file.
    const text = config
      .withServers(settings, config.haproxyConfig(settings), servers)
      .replace(/^ *set-var proc\.rules .*\n/m, '')
      .replace(/^global$/m, `$&\n    set-var ${VERSION_VARIABLE} int(${RULES_VERSION})`);
    await write(machine, LAYOUT.haproxyScript, script);
    await write(machine, LAYOUT.haproxy, text);
    await machine.run('sudo systemctl restart tenure-haproxy');
    if ((await machine.run(`sudo cat ${LAYOUT.haproxy}`)) !== text.trim())
      throw new Error(`tenure-machine has changed the rules on ${machine.name}`);
  });
  await Promise.all(changes);
}
