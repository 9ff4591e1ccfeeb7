/** A command in a pseudo-terminal, for one that asks questions or runs until Ctrl-C. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { stripVTControlCharacters } from 'node:util';
import { waitFor } from '../../support/lab/index.ts';

export const CTRL_C = '\x03';
const OUTPUT_MS = 300_000;

export class Terminal {
  /** The command's exit code. */
  readonly ended: Promise<number | null>;
  readonly #line: string;
  readonly #child: ChildProcessWithoutNullStreams;
  #written = '';

  /** @param inside the words before a command that runs on the machine */
  constructor([program = '', ...args]: readonly string[], line: string) {
    this.#line = line;
    this.#child = spawn(program, [
      ...args,
      'env',
      'SHELL=/bin/bash',
      'script',
      '-qec',
      line,
      '/dev/null',
    ]);
    // The command may end before it has read a key.
    this.#child.stdin.on('error', () => undefined);
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream.setEncoding('utf8').on('data', (text: string) => {
        this.#written += text;
      });
    this.ended = once(this.#child, 'close').then(([code]) => code);
  }

  /** Everything that the terminal has shown. */
  get output(): string {
    return stripVTControlCharacters(this.#written).replaceAll('\r', '');
  }

  press(keys: string): void {
    this.#child.stdin.write(keys);
  }

  /** Types the answer whenever the output ends with the question. */
  answers(question: RegExp, answer: string): this {
    this.#child.stdout.on('data', () => {
      if (question.test(this.output)) this.press(`${answer}\n`);
    });
    return this;
  }

  /** Waits for some output. @throws Error the command has ended without it */
  async shows(wanted: RegExp): Promise<string> {
    await this.#until(`${wanted} from ${this.#line}`, () => wanted.test(this.output));
    if (!wanted.test(this.output))
      throw new Error(`${this.#line} has ended without ${wanted}:\n${this.output}`);
    return this.output;
  }

  /** The whole output of a command that must succeed. */
  async succeeds(): Promise<string> {
    await this.#until(`the end of ${this.#line}`, () => false);
    const code = await this.ended;
    if (code !== 0) throw new Error(`${this.#line}\nexit code ${code}:\n${this.output}`);
    return this.output;
  }

  /** Also returns when the command ends. */
  async #until(what: string, holds: () => boolean): Promise<void> {
    const probe = (seen: (text: string) => void): boolean => {
      seen(this.output);
      return holds() || (this.#child.exitCode !== null && this.#child.stdout.readableEnded);
    };
    await waitFor(what, OUTPUT_MS, probe, 20);
  }
}
