/** A guard process and fake servers, which are named postgres and run in one folder. */
import { type ChildProcess, spawn } from 'node:child_process';
import { chmodSync, copyFileSync, mkdirSync, mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir, uptime } from 'node:os';
import { join } from 'node:path';
import { RealClock } from '../../src/base/clock.ts';
import {
  allProcesses,
  directoryKey,
  isAlive,
  type ProcessEntry,
  type ProcessIdentity,
  readProcess,
  signalProcess,
} from '../../src/base/proc.ts';
import { GuardLink } from '../../src/fence/guard-link.ts';
import { findGuards, type GuardTarget, startGuard } from '../../src/fence/guard-start.ts';
import { waitFor } from '../support/lab/wait.ts';

export const DEADLINE_MS = 10_000;

export class GuardScene {
  readonly folder = realpathSync(mkdtempSync(join(tmpdir(), 'tenure-guard.')));
  readonly clock = new RealClock();
  readonly ward: GuardTarget;
  readonly #children: ChildProcess[] = [];
  readonly #links: GuardLink[] = [];

  constructor() {
    this.ward = {
      dataDir: join(this.folder, 'data'),
      stateDir: join(this.folder, 'data.tenure'),
      commands: ['postgres', 'postmaster'],
    };
    mkdirSync(this.ward.dataDir);
    mkdirSync(this.ward.stateDir);
  }

  /** A command to fire in `ms` from now. */
  arming(ms: number): string {
    const at = Math.floor(uptime() * 1000 + ms);
    return `arm ${at} ${directoryKey(this.ward.dataDir) ?? '-'}`;
  }

  async guard(): Promise<GuardLink> {
    const link = new GuardLink(await startGuard(this.ward, this.clock));
    this.#links.push(link);
    return link;
  }

  /** Sends one command, and returns the guard's state and its number of kills. */
  async told(link: GuardLink, order: string): Promise<string> {
    const id = String(Math.random());
    link.send(`${id} ${order}`);
    const answer = await waitFor(`an answer to ${order}`, DEADLINE_MS, () =>
      link.answers().find((one) => one.id === id),
    );
    return `${answer.state} ${answer.killed}`;
  }

  /** Starts a fake server that runs `script` in `folder`. */
  async server(
    folder = this.ward.dataDir,
    script = 'while :; do sleep 600 & wait; done',
    name = 'postgres',
  ): Promise<ProcessIdentity> {
    const child = this.#spawn(folder, script, name);
    return waitFor(`process ${name}`, DEADLINE_MS, () => {
      const found = child.pid === undefined ? null : readProcess(child.pid);
      return found?.command === name ? found : undefined;
    });
  }

  /** Starts a fake server that may be killed at once. The result tells whether it still runs. */
  begun(): () => boolean {
    const { pid } = this.#spawn(this.ward.dataDir, 'sleep 600; :', 'postgres');
    return () => pid !== undefined && readProcess(pid) !== null;
  }

  /** Starts a fake server after the guard has fired, so it may be killed at once. */
  async shot(): Promise<void> {
    const child = this.#spawn(this.ward.dataDir, 'sleep 600; :', 'postgres');
    await waitFor('a server to be shot', DEADLINE_MS, () => child.signalCode === 'SIGKILL');
  }

  #spawn(folder: string, script: string, name: string): ChildProcess {
    const file = join(this.folder, name);
    copyFileSync('/bin/bash', file);
    chmodSync(file, 0o755);
    const child = spawn(file, ['-c', script], { cwd: folder, stdio: 'ignore' });
    rmSync(file);
    this.#children.push(child);
    return child;
  }

  async childrenOf({ pid }: ProcessIdentity, count: number): Promise<ProcessEntry[]> {
    return waitFor(`${count} children of ${pid}`, DEADLINE_MS, () => {
      const found = allProcesses().filter(({ parent }) => parent === pid);
      return found.length >= count ? found : undefined;
    });
  }

  async gone(processes: readonly ProcessIdentity[]): Promise<void> {
    await waitFor('the end of the processes', DEADLINE_MS, () => !processes.some(isAlive));
  }

  close(): void {
    for (const link of this.#links) link.close();
    for (const identity of findGuards(this.ward)) signalProcess(identity, 'SIGKILL');
    for (const { pid } of this.#children) {
      if (pid === undefined) continue;
      for (const child of allProcesses()) {
        if (child.parent === pid) signalProcess(child, 'SIGKILL');
      }
      const found = readProcess(pid);
      if (found !== null) signalProcess(found, 'SIGKILL');
    }
    rmSync(this.folder, { recursive: true, force: true });
  }
}
