/** Validates each new set of settings once, and keeps the previous value of any that PostgreSQL rejects. */
import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { readIfThere } from '../../base/files.ts';
import type { Tools } from '../exec/tools.ts';
import type { Places } from '../options.ts';
import type { ServerSettings } from '../postgres.ts';
import { dataVersion } from '../sql/connect.ts';
import { isControlled } from './commandline.ts';
import { settingsIn } from './conftext.ts';
import type { FilesToWrite } from './files.ts';
import { findRejectedSettings } from './invalid-settings.ts';
import { SerialQueue } from './queue.ts';

/** Number of cached validation results: enough for each role and a few changes. */
const CACHE_SIZE = 8;
/** Delay before repeating a dry run that did not complete, since the HA cycle waits for it. */
const RETRY_MS = 10_000;

type Conf = FilesToWrite['conf'];
type Values = ServerSettings['parameters'];
/** Rejected settings, each with the reason and the previous value that stays in force (null if none is usable). */
type Rejections = ReadonlyMap<string, { readonly why: string; readonly kept: string | null }>;

interface PendingValidation {
  readonly conf: Conf;
  readonly parameters: Values;
  /** The user's recovery settings. */
  readonly more: Values;
  /** The file's text before these settings arrived. If empty, the file is read. */
  readonly before: string;
  /** The earliest time for the dry run, in ms. */
  readonly at: number;
}

export interface ValidatorOptions {
  readonly clock: Clock;
  readonly places: Places;
  readonly tools: Tools;
  /** Builds the text of postgresql.conf. */
  readonly text: (conf: Conf) => string;
  readonly warn: (text: string) => void;
}

export class SettingsValidator {
  readonly #options: ValidatorOptions;
  /** Serializes the dry runs, which share one file. */
  readonly #runs: SerialQueue;
  /** Validation results by set of settings, most recent last. */
  readonly #results = new Map<string, Rejections>();
  /** Current sets of settings that have no validation result yet. */
  readonly #pending = new Map<string, PendingValidation>();

  constructor(options: ValidatorOptions) {
    this.#options = options;
    this.#runs = new SerialQueue(options.clock);
  }

  /** Drops pending validations after the settings have changed. */
  forget(): void {
    this.#pending.clear();
    // The previous value may differ when the same invalid value is set again.
    for (const [key, rejections] of this.#results)
      if (rejections.size > 0) this.#results.delete(key);
  }

  /** Drops cached results, which may be outdated. */
  forgetResults(): void {
    this.#results.clear();
  }

  /** Whether a pending validation is due. */
  get due(): boolean {
    return [...this.#pending.keys()].some((key) => this.#isDue(key));
  }

  #isDue(key: string): boolean {
    return this.#options.clock.now() >= (this.#pending.get(key)?.at ?? Number.POSITIVE_INFINITY);
  }

  /**
   * Runs the pending validations. After `ms` they continue in the background.
   * @throws TimeoutError, or PostgresError if an earlier validation is still running
   */
  async runPending(ms: number): Promise<void> {
    await this.#runs.take('validating new settings', ms, async () => {
      for (const key of [...this.#pending.keys()]) await this.#validate(key);
    });
  }

  /**
   * Returns `conf` without the values that PostgreSQL would reject.
   * @param parameters the user's settings in `conf`
   * @param before the current text of the file
   * @param validateNow if false, no dry run is made, and unvalidated settings keep their current values until `runPending`
   */
  async withValidSettings(
    conf: Conf,
    parameters: Values,
    before: string,
    validateNow: boolean,
  ): Promise<Conf> {
    const { recovery } = conf;
    const more = recovery?.asGiven ? {} : (recovery?.more ?? {});
    const key = keyOf(parameters, more);
    if (!this.#results.has(key)) {
      const due = this.#isDue(key);
      const kept = asBefore(conf, namesOf(parameters, more), before);
      const asItWas = this.#options.text(kept) === this.#options.text(conf);
      // Unchanged user settings need no dry run, as when a former primary restarts as a standby.
      if (asItWas && !(validateNow && due)) return conf;
      const pending = {
        conf,
        parameters,
        more,
        before: this.#pending.get(key)?.before ?? before,
        at: this.#options.clock.now(),
      };
      if (!validateNow) {
        // A recent dry run did not complete, so the settings apply as given.
        if (!due && this.#pending.has(key)) return conf;
        this.#pending.set(key, pending);
        return kept;
      }
      this.#pending.set(key, pending);
      await this.#runs.next(async () => await this.#validate(key));
    }
    const rejections = this.#results.get(key);
    if (rejections === undefined) return conf;
    this.#remember(key, rejections);
    for (const [name, { why, kept }] of rejections)
      this.#options.warn(
        kept === null
          ? `${name} is ignored because PostgreSQL would not start with it: ${why}`
          : `${name} keeps its previous value, as PostgreSQL rejects the new one: ${why}`,
      );
    return withKept(conf, rejections);
  }

  /** Runs in the queue. Does nothing if the validation was completed or dropped meanwhile. */
  async #validate(key: string): Promise<void> {
    const pending = this.#pending.get(key);
    if (pending === undefined || !this.#isDue(key)) return;
    const { conf, parameters, more, before } = pending;
    const rejections = await this.#run(conf, namesOf(parameters, more), before);
    if (rejections !== null) {
      this.#pending.delete(key);
      // The result also holds for a primary, so a promotion needs no dry run.
      this.#remember(keyOf(parameters, {}), rejections);
      this.#remember(key, rejections);
    } else if (this.#pending.has(key))
      this.#pending.set(key, { ...pending, at: this.#options.clock.now() + RETRY_MS });
  }

  #remember(key: string, rejections: Rejections): void {
    this.#results.delete(key);
    this.#results.set(key, rejections);
    const [oldest] = this.#results.keys();
    if (this.#results.size > CACHE_SIZE && oldest !== undefined) this.#results.delete(oldest);
  }

  /** Returns null if a dry run did not complete. */
  async #run(conf: Conf, names: ReadonlySet<string>, before: string): Promise<Rejections | null> {
    const { clock, places, tools, text, warn } = this.#options;
    try {
      const postgres = tools.find('postgres', await dataVersion(places));
      const dry = { clock, postgres, dataDir: places.dataDir, path: `${places.conf}.check` };
      const rejectedIn = (tried: Conf): Promise<ReadonlyMap<string, string>> =>
        findRejectedSettings(dry, (left) => text(withoutSettings(tried, left)), names);
      const rejected = await rejectedIn(conf);
      if (rejected.size === 0) return new Map();
      const previous = new Map(
        Object.entries(settingsIn(before || ((await readIfThere(places.conf)) ?? ''))),
      );
      const rejections = new Map(
        [...rejected].map(([name, why]) => [name, { why, kept: previous.get(name) ?? null }]),
      );
      if ([...rejections.values()].every(({ kept }) => kept === null)) return rejections;
      // The file may come from another version of PostgreSQL, so its values are tried too.
      for (const [name, why] of await rejectedIn(withKept(conf, rejections)))
        rejections.set(name, { why: rejected.get(name) ?? why, kept: null });
      return rejections;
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

function withKept(conf: Conf, rejections: Rejections): Conf {
  return changed(conf, (name, value) => {
    const found = rejections.get(name.toLowerCase());
    return found === undefined ? value : found.kept;
  });
}

/** Settings that Tenure also manages, and that need no validation. */
const MANAGED: readonly string[] = ['synchronous_standby_names', 'hba_file', 'ident_file'];

/** Resets `names` to their values in `before`, and omits those that it lacks. */
function asBefore(conf: Conf, names: ReadonlySet<string>, before: string): Conf {
  const previous = new Map(Object.entries(settingsIn(before)));
  return changed(conf, (name, value) => {
    const lower = name.toLowerCase();
    const stays = !names.has(name) || isControlled(lower) || MANAGED.includes(lower);
    return stays ? value : (previous.get(lower) ?? null);
  });
}

/** @param to returns a setting's new value, or null to omit it */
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
