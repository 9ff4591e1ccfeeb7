/** Types the tutorial of docs/guide/getting-started.md on the machines, and inspects the cluster that results. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ConnectionOptions } from 'node:tls';
import { parse } from 'yaml';
import { CHECKOUT, waitFor } from '../../support/lab/index.ts';
import type { Machine, Machines } from './machines.ts';
import { fill, match, type Step, stepsUnder } from './transcript.ts';

/** These report a state that settles by itself, so a reader would also repeat them. */
const REPORTS = /tenurectl (list|doctor)$/;
/** Printed only while a step takes long, once a finding has lasted, or with some versions of etcd and PgBouncer. */
const OCCASIONAL = /^( +waiting:| +Since:|Warning: (etcd|PgBouncer)) .*$/gm;
/** The machines reach no mirror. They have these two as files, which `installOptional` installs where a test wants them. */
const OPTIONAL_PACKAGES = ' pgbouncer pgbackrest';

/** The page shows doctor on Debian 13, and says that it also warns about Debian 12's etcd. */
function withoutOldEtcd(output: string): string {
  const rest = output.replace(/^WARNING etcd\.version\n.*etcd 3\.4\.23 .*\n(?: .*\n)+/m, '');
  if (rest === output) return output;
  return rest.replace(
    /(\d+) warnings?,/,
    (_all, count) => `${count - 1} warning${count === '2' ? '' : 's'},`,
  );
}

export class Tutorial {
  /** Every command so far, with its output. */
  readonly transcript: string[] = [];
  /** The words that the page shows as `<name>`, from the latest output that had them. */
  readonly values: Record<string, string> = {};
  readonly #machines: Machines;

  constructor(machines: Machines) {
    this.#machines = machines;
  }

  /**
   * The commands under a heading, with the addresses of these machines.
   * @param page the name of a guide, or of another page with its folder, such as `incidents/etcd-down`
   */
  steps(heading: string, page = 'getting-started'): Step[] {
    const path = page.includes('/') ? page : `guide/${page}`;
    const text = readFileSync(join(CHECKOUT, `docs/${path}.md`), 'utf8');
    const { subnet } = this.#machines;
    const here = text.replaceAll('10.0.0.', subnet).replaceAll('10.0.1.', `${subnet}1`);
    return stepsUnder(here, heading);
  }

  /** The page shows the installation once, for every machine. This leaves out the optional packages. */
  async install(machines = this.#machines.all): Promise<void> {
    const major = process.env.TENURE_TEST_POSTGRES;
    for (const step of this.steps('Install the packages')) {
      const command = step.command
        .replace(' postgresql ', major ? ` postgresql-${major} ` : '$&')
        .replace(OPTIONAL_PACKAGES, '');
      await Promise.all(
        machines.map(({ name }) => this.#type({ ...step, command, machine: name })),
      );
    }
  }

  /**
   * Types the commands under a heading of the tutorial or another guide. Each must succeed and print what the page shows.
   * @param adapt runs before each command, and returns what to type
   */
  async follow(
    heading: string,
    page?: string,
    adapt = (command: string): string | Promise<string> => command,
  ): Promise<void> {
    for (const shown of this.steps(heading, page)) {
      const step = { ...shown, command: await adapt(shown.command) };
      if (!REPORTS.test(step.command)) await this.#type(step);
      else await waitFor(step.command, 150_000, () => this.#type(step), 1000);
    }
  }

  /** Types a section on another machine than its prompts name. */
  async followOn({ name }: Machine, heading: string, page: string): Promise<void> {
    for (const step of this.steps(heading, page)) await this.#type({ ...step, machine: name });
  }

  async #type(step: Step): Promise<true> {
    const output = await this.#machines.get(step.machine).run(fill(step.command, this.values));
    return this.check(step, output);
  }

  /** Compares the output of a command with the page, and keeps its values. */
  check(step: Step, output: string): true {
    this.transcript.push(`${step.machine}$ ${step.command}\n${output}`);
    const values = match(step, withoutOldEtcd(output).replace(OCCASIONAL, ''));
    if (values === undefined) {
      throw new Error(
        `${step.machine}$ ${step.command}\n${output}\n\nbut the page shows:\n${step.output.join('\n')}`,
      );
    }
    Object.assign(this.values, values);
    return true;
  }
}

export interface Login {
  readonly host: string;
  readonly port: number;
  readonly password: string;
  readonly ssl: ConnectionOptions;
}

/** The superuser's login at port 5000 of a machine. The certificate is verified as with `sslmode=verify-ca`. */
export async function loginAt(machine: Machine): Promise<Login> {
  const passwords = parse(await machine.run('sudo cat /etc/tenure/passwords.yml'), {
    schema: 'failsafe',
  }) as { superuser: string };
  const ca = await machine.run('cd /etc/tenure/tls; cat server-ca.crt 2> /dev/null || cat ca.crt');
  const ssl = { ca, checkServerIdentity: () => undefined };
  return { host: machine.address, port: 5000, password: passwords.superuser, ssl };
}

/** The command line of etcdctl for a machine's own etcd member. */
export function etcdctl(machine: Machine, identity = '/etc/tenure/tls/machine'): string {
  return `sudo etcdctl --endpoints https://${machine.address}:2379 --cacert /etc/tenure/tls/ca.crt --cert ${identity}.crt --key ${identity}.key`;
}

/** The names of etcd's voting members. */
export async function etcdVoters(machine: Machine): Promise<string[]> {
  const rows = table(await machine.run(`${etcdctl(machine)} member list`));
  return rows.flatMap((row) => (row.at(-1) === 'false' ? [row[2] ?? ''] : [])).toSorted();
}

/** The id of a machine's etcd member, and whether it is etcd's leader. */
export async function etcdStatus(machine: Machine): Promise<{ id: string; leads: boolean }> {
  const [row = []] = table(await machine.run(`${etcdctl(machine)} endpoint status`));
  return { id: row[1] ?? '', leads: row[4] === 'true' };
}

/** Makes a machine etcd's leader, which Tenure is then free to change. */
export async function moveEtcdLeader(machines: Machines, to: Machine): Promise<void> {
  const { id } = await etcdStatus(to);
  for (const machine of machines.all) {
    if (!(await etcdStatus(machine)).leads) continue;
    await machine.run(`${etcdctl(machine)} move-leader ${id}`);
    return;
  }
  throw new Error('etcd has no leader');
}

function table(output: string): string[][] {
  return output.split('\n').map((line) => line.split(', '));
}
