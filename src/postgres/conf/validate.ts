/** Validates each new set of settings once, and keeps the previous value of any that PostgreSQL rejects. */
import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { readIfThere } from '../../base/files.ts';
import type { Tools } from '../exec/tools.ts';
import type { Places } from '../options.ts';
import type { ServerSettings } from '../postgres.ts';
import { dataVersion } from '../sql/connect.ts';
import { isControlled } from './commandline.ts';
import { parseSettingLine, unquoteSetting } from './conftext.ts';
import type { FilesToWrite } from './files.ts';
import { unfitSettings } from './invalid-settings.ts';
import { SerialQueue } from './queue.ts';

/** Sets of settings whose judgement is remembered: one for each role, and a few changes. */
const JUDGED = 8;
/** Until PostgreSQL is asked again when it gave no answer, ms: a tick waits for it. */
const ASK_AGAIN_MS = 10_000;

type Conf = FilesToWrite['conf'];
type Values = ServerSettings['parameters'];
/** Names with the reason, and the previous value that stays in force; null: there is no usable one. */
type Unfit = ReadonlyMap<string, { readonly why: string; readonly kept: string | null }>;

interface Question {
  readonly conf: Conf;
  readonly parameters: Values;
  /** The user's among the recovery settings. */
  readonly more: Values;
  /** The file before these settings came; empty: it has to be read. */
  readonly before: string;
  /** When it may be asked, ms. */
  readonly at: number;
}

export interface ValidatorOptions {
  readonly clock: Clock;
  readonly places: Places;
  readonly tools: Tools;
  /** The file. */
  readonly text: (conf: Conf) => string;
  readonly warn: (text: string) => void;
}

export class SettingsValidator {
  readonly #options: ValidatorOptions;
  /** One dry run at a time: all have the same file. */
  readonly #runs: SerialQueue;
  /** What PostgreSQL said about sets of settings, the latest last. */
  readonly #judged = new Map<string, Unfit>();
  /** Sets among the present settings that it was not asked about yet, or gave no answer about. */
  readonly #open = new Map<string, Question>();

  constructor(options: ValidatorOptions) {
    this.#options = options;
    this.#runs = new SerialQueue(options.clock);
  }

  /** There are other settings: nobody asks about the former ones any more. */
  forget(): void {
    this.#open.clear();
    // The value to keep may be another by the time the same bad one comes again.
    for (const [key, unfit] of this.#judged) if (unfit.size > 0) this.#judged.delete(key);
  }

  /** PostgreSQL may say something else by now. */
  forgetAnswers(): void {
    this.#judged.clear();
  }

  /** Something is open, and it is time to ask. */
  get due(): boolean {
    return [...this.#open.keys()].some((key) => this.#isDue(key));
  }

  #isDue(key: string): boolean {
    return this.#options.clock.now() >= (this.#open.get(key)?.at ?? Number.POSITIVE_INFINITY);
  }

  /**
   * Asks about everything that is open. After `ms` nobody waits any more, and it goes on.
   * @throws TimeoutError; PostgresError it still goes on
   */
  async settle(ms: number): Promise<void> {
    await this.#runs.take('validating new settings', ms, async () => {
      for (const key of [...this.#open.keys()]) await this.#ask(key);
    });
  }

  /**
   * `conf` without what PostgreSQL would not start with.
   * @param parameters the user's among those of `conf`
   * @param before the file as it is
   * @param look false: nobody is asked now. Where that would be needed, what is in the file stays until `settle`
   */
  async fit(conf: Conf, parameters: Values, before: string, look: boolean): Promise<Conf> {
    const { recovery } = conf;
    const more = recovery?.asGiven ? {} : (recovery?.more ?? {});
    const key = keyOf(parameters, more);
    if (!this.#judged.has(key)) {
      const due = this.#isDue(key);
      const kept = asBefore(conf, namesOf(parameters, more), before);
      const asItWas = this.#options.text(kept) === this.#options.text(conf);
      // A former primary that comes back as a standby has the user's settings as they were.
      if (asItWas && !(look && due)) return conf;
      const question = {
        conf,
        parameters,
        more,
        before: this.#open.get(key)?.before ?? before,
        at: this.#options.clock.now(),
      };
      if (!look) {
        // It gave no answer a moment ago: they are in force as they were given.
        if (!due && this.#open.has(key)) return conf;
        this.#open.set(key, question);
        return kept;
      }
      this.#open.set(key, question);
      await this.#runs.next(async () => await this.#ask(key));
    }
    const unfit = this.#judged.get(key);
    if (unfit === undefined) return conf;
    this.#remember(key, unfit);
    for (const [name, { why, kept }] of unfit)
      this.#options.warn(
        kept === null
          ? `${name} is ignored because PostgreSQL would not start with it: ${why}`
          : `${name} keeps its previous value, as PostgreSQL rejects the new one: ${why}`,
      );
    return withKept(conf, unfit);
  }

  /** In its turn. Nothing to do when somebody else has asked meanwhile, or nobody wants to know any more. */
  async #ask(key: string): Promise<void> {
    const question = this.#open.get(key);
    if (question === undefined || !this.#isDue(key)) return;
    const { conf, parameters, more, before } = question;
    const unfit = await this.#run(conf, namesOf(parameters, more), before);
    if (unfit !== null) {
      this.#open.delete(key);
      // What a standby may have, the primary that it becomes may have too: a promotion asks nobody.
      this.#remember(keyOf(parameters, {}), unfit);
      this.#remember(key, unfit);
    } else if (this.#open.has(key))
      this.#open.set(key, { ...question, at: this.#options.clock.now() + ASK_AGAIN_MS });
  }

  #remember(key: string, unfit: Unfit): void {
    this.#judged.delete(key);
    this.#judged.set(key, unfit);
    const [oldest] = this.#judged.keys();
    if (this.#judged.size > JUDGED && oldest !== undefined) this.#judged.delete(oldest);
  }

  /** Null: it gave no answer. */
  async #run(conf: Conf, names: ReadonlySet<string>, before: string): Promise<Unfit | null> {
    const { clock, places, tools, text, warn } = this.#options;
    try {
      const postgres = tools.find('postgres', await dataVersion(places));
      const dry = { clock, postgres, dataDir: places.dataDir, path: `${places.conf}.check` };
      const rejectedIn = (tried: Conf): Promise<ReadonlyMap<string, string>> =>
        unfitSettings(dry, (left) => text(withoutSettings(tried, left)), names);
      const rejected = await rejectedIn(conf);
      if (rejected.size === 0) return new Map();
      const previous = settingsIn(before || ((await readIfThere(places.conf)) ?? ''));
      const unfit = new Map(
        [...rejected].map(([name, why]) => [name, { why, kept: previous.get(name) ?? null }]),
      );
      if ([...unfit.values()].every(({ kept }) => kept === null)) return unfit;
      // The file may come from another version of PostgreSQL, so its values are tried too.
      for (const [name, why] of await rejectedIn(withKept(conf, unfit)))
        unfit.set(name, { why: rejected.get(name) ?? why, kept: null });
      return unfit;
    } catch (error) {
      warn(`could not validate the settings: ${messageOf(error)}`);
      return null;
    }
  }
}

function keyOf(parameters: Values, more: Values): string {
  return JSON.stringify([parameters, more]);
}

function namesOf(parameters: Values, more: Values): ReadonlySet<string> {
  return new Set(Object.keys({ ...parameters, ...more }));
}

function withoutSettings(conf: Conf, names: ReadonlySet<string>): Conf {
  if (names.size === 0) return conf;
  return changed(conf, (name, value) => (names.has(name.toLowerCase()) ? null : value));
}

function withKept(conf: Conf, unfit: Unfit): Conf {
  return changed(conf, (name, value) => {
    const found = unfit.get(name.toLowerCase());
    return found === undefined ? value : found.kept;
  });
}

function settingsIn(text: string): ReadonlyMap<string, string> {
  const settings = text.split('\n').flatMap((line) => parseSettingLine(line) ?? []);
  return new Map(settings.map(({ name, value }) => [name, unquoteSetting(value)]));
}

/** Not the user's alone, and right in any case. */
const OURS: readonly string[] = ['synchronous_standby_names', 'hba_file', 'ident_file'];

/** With the values of the file for `names`, and without those that are not in it. */
function asBefore(conf: Conf, names: ReadonlySet<string>, before: string): Conf {
  const previous = settingsIn(before);
  return changed(conf, (name, value) => {
    const lower = name.toLowerCase();
    const stays = !names.has(name) || isControlled(lower) || OURS.includes(lower);
    return stays ? value : (previous.get(lower) ?? null);
  });
}

/** @param to the value that a setting is to have; null: none */
function changed(conf: Conf, to: (name: string, value: string) => string | null): Conf {
  const change = (settings: Values): Values =>
    Object.fromEntries(
      Object.entries(settings).flatMap(([name, value]) => {
        const other = to(name, value);
        return other === null ? [] : [[name, other]];
      }),
    );
  const { recovery } = conf;
  return {
    ...conf,
    parameters: change(conf.parameters),
    recovery: recovery === null ? null : { ...recovery, more: change(recovery.more) },
  };
}
