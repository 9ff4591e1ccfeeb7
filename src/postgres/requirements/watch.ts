/** Repeats the comparison of `join` while the cluster runs. A standby reads its own catalogs, so it needs no other member. */
import { dirname } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { attempt } from '../../base/attempt.ts';
import { SingleFlight } from '../../base/single-flight.ts';
import type { Collations } from '../../core/model/collations.ts';
import type { Known } from '../../core/model/known.ts';
import type { SqlFacts } from '../../core/model/model.ts';
import type { Inventory, Missing } from '../../protocol/inventory.ts';
import type { Parts } from '../parts.ts';
import { ownSession } from '../sql/local-session.ts';
import { Catalogs, type Connect, type Contents } from './catalogs.ts';
import { missingLocales, missingModules } from './check.ts';
import { filesIn, missingFiles, type NamedFiles, programsIn } from './named-files.ts';
import { type Query, requirementsOf } from './read.ts';

const ROUND_MS = 30_000;
/** After a failure of the first read of a server, which keeps reads away from a standby. */
const RETRY_MS = 1000;
/** How many databases are read again for each purpose. */
const DATABASES = { round: 5, checks: 20, plan: Number.POSITIVE_INFINITY };
/** Between two reads. It bounds the load that callers can cause. */
const PAUSE_MS = 200;
const ANSWER_MS = 4500;
const QUERY_MS = 4000;
const SETTINGS = '-c statement_timeout=2000 -c lock_timeout=500 -c search_path=pg_catalog';
const INSTALLATION = `SELECT current_setting('server_version_num')::int / 10000 AS version,
  max(setting) FILTER (WHERE name = 'SHAREDIR') AS share, max(setting) FILTER (WHERE name = 'PKGLIBDIR') AS lib FROM pg_config`;

interface WatchOptions {
  readonly parts: Parts;
  /** The commands of `postgresql.callbacks`. */
  readonly callbacks: () => Readonly<Record<string, unknown>>;
  readonly onChange: (missing: readonly Missing[]) => void;
  /** Called after the first read of each postmaster, and after each change. */
  readonly onCollations: (collations: Collations, postmasterStartTime: string) => void;
}

export class RequirementsWatch {
  readonly #options: WatchOptions;
  readonly #connect: Connect;
  readonly #catalogs: Catalogs;
  readonly #flight = new SingleFlight(
    () => this.#read(),
    () => this.#options.parts.clock.wait(PAUSE_MS),
  );
  /** For the callers that wait for the next read. */
  #wanted = 0;
  #missing: readonly Missing[] = [];
  /** What the machine was last compared with. */
  #compared: unknown;
  #nextRoundAt: number;
  /** The replay position at which a round last found everything read. */
  #currentAt: number | null | undefined;
  #isCurrent = false;
  /** The start time of the postmaster that the HA loop saw last. */
  #postmaster: string | null = null;
  #reported: { readonly collations: Collations; readonly postmaster: string } | null = null;
  #firstReadAt = Number.NEGATIVE_INFINITY;

  constructor(options: WatchOptions) {
    const { clock } = options.parts;
    this.#options = options;
    this.#connect = connectTo(options.parts);
    this.#catalogs = new Catalogs(clock, this.#connect);
    this.#nextRoundAt = clock.now() + ROUND_MS;
  }

  /** Never rejects. */
  inventory(purpose: 'checks' | 'plan'): Promise<Known<Inventory>> {
    this.#wanted = Math.max(this.#wanted, DATABASES[purpose]);
    return attempt(this.#options.parts.clock, ANSWER_MS, 'PostgreSQL', this.#flight.run());
  }

  /** Called in each HA cycle. An election needs a standby's result beforehand. Without new WAL, a round costs nothing. */
  observed({ inRecovery, walReceiver, replayLsn, postmasterStartTime }: SqlFacts): void {
    const { clock } = this.#options.parts;
    this.#postmaster = postmasterStartTime;
    if (this.#reported?.postmaster !== postmasterStartTime) {
      this.#readNewServer();
      return;
    }
    if (clock.now() < this.#nextRoundAt) return;
    const follows =
      inRecovery && walReceiver?.status === 'streaming' && replayLsn !== this.#currentAt;
    if (!follows && this.#missing.length === 0 && !this.#catalogs.hasUnread) return;
    this.#nextRoundAt = Number.POSITIVE_INFINITY;
    const ended = (isCurrent: boolean): void => {
      this.#currentAt = isCurrent ? replayLsn : undefined;
      this.#nextRoundAt = clock.now() + ROUND_MS;
    };
    // The health checks report a server that does not answer.
    this.#flight.run().then(
      () => ended(this.#isCurrent),
      () => ended(false),
    );
  }

  /** A restart may have loaded other libraries, so this does not wait for a round. */
  #readNewServer(): void {
    const { clock } = this.#options.parts;
    if (clock.now() < this.#firstReadAt) return;
    this.#firstReadAt = Number.POSITIVE_INFINITY;
    this.#wanted = DATABASES.plan;
    const ended = (pauseMs: number): void => {
      this.#firstReadAt = clock.now() + pauseMs;
    };
    this.#flight.run().then(
      () => ended(0),
      () => ended(RETRY_MS),
    );
  }

  #report(collations: Collations, postmaster: string | null): void {
    if (postmaster === null || isDeepStrictEqual({ collations, postmaster }, this.#reported))
      return;
    this.#reported = { collations, postmaster };
    this.#options.onCollations(collations, postmaster);
  }

  async #read(): Promise<Inventory> {
    const [wanted, postmaster] = [this.#wanted, this.#postmaster];
    this.#wanted = 0;
    const contents = await this.#catalogs.refresh(wanted || DATABASES.round);
    this.#report(contents.collations, postmaster);
    const needs = this.#needsOf(contents);
    if (wanted > 0 || this.#missing.length > 0 || !isDeepStrictEqual(needs, this.#compared)) {
      const missing = await this.#compare(needs);
      const changed = !isDeepStrictEqual(missing, this.#missing);
      [this.#missing, this.#compared] = [missing, needs];
      if (changed) this.#options.onChange(missing);
    }
    this.#isCurrent = contents.isCurrent;
    const { unknown, refusals, unlogged } = contents;
    return { missing: [...this.#missing], unknown, refusals, unlogged };
  }

  /** With the settings that this member would have as the primary. */
  #needsOf({ server, uses }: Contents): Needs {
    const { parameters, byRole, recoveryConf } = this.#options.parts.configuration.settings;
    const configured = { ...parameters, ...byRole?.primary.parameters };
    const isOn = (setting: string): boolean =>
      server.settings.some(([name, value]) => name === setting && value !== 'off');
    const commands = { ...configured, ...recoveryConf, ...this.#options.callbacks() };
    return {
      ...requirementsOf(server, uses, configured),
      programs: programsIn(
        commands,
        isOn('archive_mode') ? /^on_|^(archive|restore)_command$/ : /^on_|^restore_command$/,
      ),
      files: isOn('ssl') ? filesIn(configured, /^ssl_\w+_file$/) : {},
    };
  }

  async #compare(needs: Needs): Promise<Missing[]> {
    const { tools, clock } = this.#options.parts;
    const [[major, share, lib] = []] = await this.#connect(undefined, (query) =>
      query(INSTALLATION),
    );
    const version = Number(major);
    const server = tools.find('postgres', version);
    const modules = await missingModules(
      needs,
      { share: String(share), lib: String(lib) },
      version,
    );
    return [
      ...modules.map(({ what, problem, advice }) => ({ what, problem, advice })),
      ...(await missingLocales(needs, server, version, clock)),
      ...(await missingFiles(needs, dirname(server), "the daemon's user")),
    ];
  }
}

type Needs = ReturnType<typeof requirementsOf> & NamedFiles;

function connectTo(parts: Parts): Connect {
  return async (database, work) => {
    using session = ownSession(parts, SETTINGS, database);
    const query: Query = async (sql) =>
      (await session.query(sql, QUERY_MS, { patienceMs: QUERY_MS })).map((row) =>
        Object.values(row),
      );
    return await work(query);
  };
}
