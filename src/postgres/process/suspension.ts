/**
 * Suspends a primary with SIGSTOP. It then answers nothing, whatever its sessions have set, and SIGCONT continues it with
 * all its sessions.
 */
import { isAlive, type ProcessIdentity, signalProcess } from '../../base/proc.ts';
import type { ServerSuspension } from '../postgres.ts';
import { isFrozen } from '../probe/liveness.ts';
import type { Instance } from './instance.ts';
import type { Postmaster } from './postmaster.ts';

export class Suspension implements ServerSuspension {
  readonly #instance: Instance;
  readonly #postmaster: Postmaster;
  readonly #staysStopped: (pid: number) => boolean;
  #suspended: ProcessIdentity | null = null;

  /** @param staysStopped whether a backend is stopped for another reason, which outlasts the suspension */
  constructor(instance: Instance, postmaster: Postmaster, staysStopped: (pid: number) => boolean) {
    this.#staysStopped = staysStopped;
    this.#instance = instance;
    this.#postmaster = postmaster;
  }

  get active(): boolean {
    if (this.#suspended !== null && !isAlive(this.#suspended)) this.#suspended = null;
    return this.#suspended !== null;
  }

  begin(): void {
    this.#suspended = this.#postmaster.current();
    if (this.#suspended !== null) this.#instance.freeze(this.#suspended);
  }

  adopt(): void {
    if (isFrozen(this.#postmaster.current())) this.begin();
  }

  /** The postmaster is continued last, so that the next daemon can adopt a suspension that this one ended halfway. */
  end(): void {
    const postmaster = this.#suspended;
    if (postmaster === null) return;
    for (const entry of this.#instance.processes(postmaster))
      if (entry.pid !== postmaster.pid && !this.#staysStopped(entry.pid))
        signalProcess(entry, 'SIGCONT');
    signalProcess(postmaster, 'SIGCONT');
    this.#suspended = null;
  }

  /**
   * Kills a suspended server, and returns whether there was one. A shutdown would need SIGCONT, after which the server
   * would answer the statements and cancel requests that have queued up.
   */
  kill(): boolean {
    if (!this.active) return false;
    this.#instance.kill(this.#suspended);
    return true;
  }
}
