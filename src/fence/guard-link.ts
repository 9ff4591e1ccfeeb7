/**
 * The connection to one guard process (bin/tenure-guard). It opens the guard's own pipes through /proc, so
 * a hung disk cannot block it and a restarted daemon can reconnect. No call blocks.
 */

import { closeSync, constants, openSync, readSync, writeSync } from 'node:fs';
import { messageOf, orElse } from '../base/errors.ts';
import { isAlive, type ProcessIdentity } from '../base/proc.ts';
import type { GuardFacts } from '../core/model/model.ts';
import { GuardError } from './guard.ts';

export type GuardState = Extract<GuardFacts['state'], 'disarmed' | 'armed' | 'fired'>;

/** The guard's reply to a command. Times are in ms of /proc/uptime. */
export interface GuardReply {
  /** The id of the command that this reply answers. */
  readonly id: string;
  readonly state: GuardState;
  readonly fireAt: number;
  /** When the guard last killed a process since the previous `arm` or `disarm`, or 0 if it has not. */
  readonly killedAt: number;
  /** How many processes the guard has killed in that period. */
  readonly killed: number;
}

const ANSWER = /^(\S+) (disarmed|armed|fired) (\d+) (\d+) (\d+)$/;
/** Limits the buffer for an incomplete line. The guard's replies are far shorter. */
const LONGEST_LINE = 4096;

export class GuardLink {
  readonly identity: ProcessIdentity;
  readonly #commandFd: number;
  readonly #answerFd: number;
  readonly #buffer = Buffer.alloc(65_536);
  #unparsed = '';
  #open = true;

  /** @throws GuardError if the process has exited or belongs to another user */
  constructor(identity: ProcessIdentity) {
    const { pid } = identity;
    const { O_WRONLY, O_RDONLY, O_NONBLOCK } = constants;
    const opened: number[] = [];
    try {
      opened.push(openSync(`/proc/${pid}/fd/0`, O_WRONLY | O_NONBLOCK));
      opened.push(openSync(`/proc/${pid}/fd/1`, O_RDONLY | O_NONBLOCK));
      if (!isAlive(identity)) throw new Error('the process has exited');
    } catch (error) {
      for (const file of opened) closeSync(file);
      const why = messageOf(error);
      throw new GuardError(`cannot talk to the guard process ${pid}: ${why}`, { cause: error });
    }
    this.identity = identity;
    [this.#commandFd, this.#answerFd] = opened as [number, number];
    // Discard replies to a previous daemon.
    this.answers();
  }

  /** Returns false if the pipe is full or closed, which means that the guard is unusable. */
  send(line: string): boolean {
    if (!this.#open) return false;
    // A write shorter than PIPE_BUF is atomic.
    return orElse(() => writeSync(this.#commandFd, `${line}\n`) > 0, false);
  }

  /** Returns the replies that have arrived since the last call. */
  answers(): GuardReply[] {
    this.#drain();
    const lines = this.#unparsed.split('\n');
    this.#unparsed = (lines.pop() ?? '').slice(-LONGEST_LINE);
    return lines.flatMap((line) => {
      const [, id, state, fireAt, killedAt, killed] = ANSWER.exec(line) ?? [];
      if (id === undefined) return [];
      const numbers = {
        fireAt: Number(fireAt),
        killedAt: Number(killedAt),
        killed: Number(killed),
      };
      return [{ id, state: state as GuardState, ...numbers }];
    });
  }

  close(): void {
    if (!this.#open) return;
    this.#open = false;
    closeSync(this.#commandFd);
    closeSync(this.#answerFd);
  }

  #drain(): void {
    if (!this.#open) return;
    try {
      const read = readSync(this.#answerFd, this.#buffer);
      this.#unparsed += this.#buffer.toString('latin1', 0, read);
    } catch {
      // The pipe is empty.
    }
  }
}
