/** The commands of `tenurectl` over a store in memory, members that answer as told, and a person who types. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { dynamicFaults } from '../../src/config/dynamic-validation.ts';
import { parseYaml } from '../../src/config/input/yaml.ts';
import { plainly } from '../../src/config/unit-conversion.ts';
import { withoutSecrets } from '../../src/config/withheld-secrets.ts';
import { run } from '../../src/ctl/program.ts';
import type { RunSql } from '../../src/ctl/query.ts';
import type { Answer } from '../../src/peers/member-api.ts';
import { parseRules } from '../../src/postgres/diagnostics/hba-rules.ts';
import { CtlError } from '../../src/procedures/errors.ts';
import type { Session } from '../../src/procedures/session.ts';
import type { Terminal } from '../../src/procedures/terminal.ts';
import { ClusterStore } from '../../src/store/cluster.ts';
import { ManualClock } from '../store/manual-clock.ts';
import { MemoryStore } from '../store/memory.ts';

const CALL = { timeoutMs: 1000 };
const SCOPE = 'bench';

/** Types `answers`, one after the other, and remembers what it was shown. */
export class Person implements Terminal {
  readonly isScreen = false;
  output = '';
  readonly questions: string[] = [];
  readonly warnings: string[] = [];
  answers: string[] = [];
  typed = '';

  say(text: string): void {
    this.output += `${text}\n`;
  }

  warn(text: string): void {
    this.warnings.push(text);
  }

  async ask(question: string, fallback?: string): Promise<string> {
    this.questions.push(fallback === undefined ? question : `${question} [${fallback}]`);
    const answer = this.answers.shift();
    if (answer === undefined) throw new CtlError('nobody answers');
    return answer === '' && fallback !== undefined ? fallback : answer;
  }

  secret(question: string): Promise<string> {
    return this.ask(question);
  }

  async confirm(question: string): Promise<boolean> {
    return (await this.ask(question)) === 'y';
  }

  input(): Promise<string> {
    return Promise.resolve(this.typed);
  }

  clear(): void {}

  lost(): Promise<NodeJS.ErrnoException | null> {
    return Promise.resolve(null);
  }
}

type Reply = Partial<Answer> | Error;

export class Scene {
  readonly clock = new ManualClock();
  readonly person = new Person();
  /** What was asked for, such as `n1 POST restart {}`; questions are not among them. */
  readonly requests: string[] = [];
  /** What a member answers to `METHOD path`; default: 200, OK. */
  reply: (member: string, request: string) => Reply | Promise<Reply> = () => ({});
  runSql: RunSql = () => Promise.reject(new Error('this test expects no SQL'));
  /** What an editor makes of a text. */
  edited: (text: string) => string = (text) => text;
  /** What was put aside for its author. */
  readonly kept: string[] = [];
  readonly #raw = new MemoryStore(this.clock).client();
  readonly #store = new ClusterStore(this.#raw, {
    namespace: 'service',
    scope: SCOPE,
    clock: this.clock,
    retryTimeoutMs: 1000,
    configHistory: { withoutSecrets, warn: (text) => this.person.warn(text) },
  });

  /** A real cluster's keys: `etcd-sync-failsafe.txt` (n1 leads) or `etcd-after-switchover.txt` (n3 leads). */
  static async of(fixture = 'etcd-sync-failsafe.txt'): Promise<Scene> {
    const scene = new Scene();
    const path = join(import.meta.dirname, '..', 'store', 'fixtures', fixture);
    const lines = readFileSync(path, 'utf8').split('\n');
    for (const [at, line] of lines.entries()) {
      const [, key] = /^\/service\/bench\/(\S+)$/.exec(line) ?? [];
      if (key !== undefined) await scene.put(key, lines[at + 1] ?? '');
    }
    return scene;
  }

  async put(key: string, value: string): Promise<void> {
    await this.#raw.transact([], [{ put: `/service/${SCOPE}/${key}`, value }], [], CALL);
  }

  /** Adds fields to a member's key, or to `/config`. */
  async change(key: string, fields: object): Promise<void> {
    await this.put(
      key,
      JSON.stringify({ ...JSON.parse((await this.value(key)) ?? '{}'), ...fields }),
    );
  }

  async value(key: string): Promise<string | undefined> {
    const { kvs } = await this.#raw.range(`/service/${SCOPE}/`, CALL);
    return kvs.find((kv) => kv.key === `/service/${SCOPE}/${key}`)?.value;
  }

  get session(): Session {
    const { clock, person: terminal } = this;
    return {
      clock,
      terminal,
      scope: SCOPE,
      store: this.#store,
      members: {
        send: async ({ name }, method, path, _timeoutMs, body) => {
          const request = [name, method, path, ...(body ? [JSON.stringify(body)] : [])];
          if (method !== 'GET') this.requests.push(request.join(' '));
          const answer = await this.reply(name, `${method} ${path}`);
          if (answer instanceof Error) throw answer;
          return { status: 200, text: 'OK', why: '', ...answer };
        },
      },
    };
  }

  /** Runs one command, and gives its exit code. @throws what ends it */
  run(...args: readonly string[]): Promise<number> {
    const absent = (): Promise<never> => Promise.reject(new Error('the scene does not have it'));
    return run(args, {
      terminal: this.person,
      backup: absent,
      machines: absent,
      runImport: absent,
      runSql: this.runSql,
      open: async (_globals, clusters) =>
        clusters.map(() => this.session).concat(clusters.length === 0 ? this.session : []),
      editTools: async () => ({
        parse: parseYaml,
        parseRules,
        faults: dynamicFaults,
        plain: plainly,
        edit: async (text) => this.edited(text),
        keep: (text) => `/kept/${this.kept.push(text)}`,
      }),
    });
  }

  /** Like `run`, for a command that waits: the clock advances until it ends. */
  runToEnd(...args: readonly string[]): Promise<number> {
    const ticking = setInterval(() => this.clock.advance(1000), 1);
    return this.run(...args).finally(() => clearInterval(ticking));
  }

  /** What one command prints. */
  async said(...args: readonly string[]): Promise<string> {
    this.person.output = '';
    await this.run(...args);
    return this.person.output;
  }
}
