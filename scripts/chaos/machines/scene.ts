/** The machines, the applications, and what the operator remembers between steps. */
import { psql } from '../../../test/e2e/containers/cluster-checks.ts';
import { type Machine, Machines } from '../../../test/e2e/containers/machines.ts';
import type { Acknowledgement } from '../history.ts';
import { APP, Clients } from './clients.ts';
import { Failovers } from './failovers.ts';
import { Receiver } from './receiver.ts';
import type { Report } from './report.ts';
import type { Role } from './schedule.ts';

const MEMBERS = ['db1', 'db2', 'db3'];
export const OLD_VERSION = 15;
export const NEW_VERSION = 17;
/** The longest wait for a command, and for a healthy cluster. */
export const PATIENCE_MS = 300_000;

/** The findings of work that stays open until its command's `--finish`. */
export const UPGRADE = 'failover.upgrade-open';
export const RESTORE = 'failover.restore-open';
export const ROTATION = 'certificates.two-authorities';
export const COMMANDS = {
  [UPGRADE]: 'upgrade',
  [RESTORE]: 'backup restore --in-place',
  [ROTATION]: 'rotate',
} as const;

export class Scene {
  readonly machines = new Machines(`198.19.${process.pid % 256}.`, { ownDisks: true });
  readonly clients = new Clients();
  readonly failovers = new Failovers();
  readonly receiver: Receiver;
  readonly report: Report;
  /** The machines that an operation has switched off or taken out. */
  readonly away = new Set<string>();
  /** The ids of the findings that the run causes on purpose, such as an open upgrade. */
  readonly intended = new Set<string>();
  /** Emits `command` and `off`, at which a fault may begin, and `check`. */
  readonly cues = new EventTarget();
  /** This step's fault, once it has begun. */
  fault: { readonly victims: readonly Machine[]; readonly over: Promise<void> } | undefined;
  /** The rows that the open restore has undone. */
  undone: readonly Acknowledgement[] = [];
  /** A plan has said that the subscriber needs a new copy. */
  subscriberWarned = false;
  drained: string | undefined;

  constructor(report: Report) {
    this.report = report;
    this.receiver = new Receiver(report);
  }

  get members(): Machine[] {
    return MEMBERS.filter((name) => !this.away.has(name)).map((name) => this.machines.get(name));
  }

  /** It runs a PostgreSQL of its own, which is the subscriber and the source of imports. */
  get outside(): Machine {
    return this.machines.get('db4');
  }

  /** A member with that role, or else any. */
  member(role: Role): Machine {
    const { members, clients } = this;
    const found =
      members.find(({ name }) => (name === clients.primary) === (role === 'primary')) ?? members[0];
    if (found === undefined) throw new Error('no member is left');
    return found;
  }

  /** Keeps faults off a machine that is about to be switched off. */
  async takeAway(machine: Machine): Promise<void> {
    this.away.add(machine.name);
    if (this.fault?.victims.includes(machine)) await this.fault.over;
    await this.report.saveJournal(machine);
    this.failovers.expect({ what: `the removal of ${machine.name}`, machines: [machine.name] });
  }

  /** As the superuser, in the applications' database. */
  sql(statements: string, machine = this.member('primary')): Promise<string> {
    return psql(machine, `\\c ${APP.database}\n${statements}`);
  }

  async distributeCa(): Promise<void> {
    this.clients.ca = await this.member('primary').run('cat /etc/tenure/tls/ca.crt');
    await this.outside.run(`echo '${this.clients.ca}' | sudo tee /etc/shop-ca.crt`);
  }

  async saveJournals(): Promise<void> {
    await Promise.all(this.machines.all.map((one) => this.report.saveJournal(one)));
  }

  async close(): Promise<void> {
    await this.clients.stop();
    await this.saveJournals();
    this.receiver.close();
    await this.machines.remove();
  }
}
