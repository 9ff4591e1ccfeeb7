/** The effective settings, and the files and command line that come from them. */
import { readdir } from 'node:fs/promises';
import { release } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { exists, isMissing, readIfThere, syncFile } from '../../base/files.ts';
import { WarnOnce } from '../../base/warn-once.ts';
import type { Upstream } from '../../core/model/model.ts';
import { restoreFiles, withWrappedRestore } from '../archive/restore-wrapper.ts';
import type { Tools } from '../exec/tools.ts';
import type { Listen, LocalPostgresOptions, Places } from '../options.ts';
import type { RoleSettings, ServerSettings } from '../postgres.ts';
import { slotName } from '../replication/slots.ts';
import { type FirstNames, SynchronousNames } from '../replication/standby-names.ts';
import { dataVersion } from '../sql/connect.ts';
import { primaryConninfo, writePgpass } from '../sql/conninfo.ts';
import { glanceAtControl, type RequiredSettings } from '../wal/controlfile.ts';
import { removeOverrides } from './auto-conf.ts';
import {
  type Controlled,
  controlledSettings,
  isControlled,
  postmasterArguments,
} from './commandline.ts';
import {
  followedBy,
  gateFileIn,
  hasRecovery,
  isGenerated,
  keptAfterPromotion,
  ownDefaults,
  type RecoverySection,
} from './conffile.ts';
import { isSettingName, readSetting } from './conftext.ts';
import {
  directorySetting,
  type FilesToWrite,
  fileText,
  keepOriginal,
  restoreCopies,
  withFilePlaces,
  writeFiles,
} from './files.ts';
import { CHANGE_MS, SerialQueue } from './queue.ts';
import { SettingsValidator } from './validate.ts';

const DEFAULTS: ServerSettings = {
  parameters: {},
  pgHba: null,
  pgIdent: null,
  recoveryConf: {},
  useSlots: true,
  synchronous: false,
};

type Values = ServerSettings['parameters'];

/** What recovery runs, and waits for. */
const RECOVERY_COMMANDS = ['restore_command', 'recovery_end_command'];
/** For an archive that hangs to be asked again, ms. */
const WITHOUT_ARCHIVE_MS = 10 * 60_000;

/** What the server runs, or is to run, as. */
export type RunsAs =
  /** `door`: the rules that it reads instead of the user's (client-gate.ts); null: none, absent: as it is. */
  | { readonly role: 'primary'; readonly door?: string | null }
  | {
      readonly role: 'standby';
      readonly upstream: Upstream | null;
      /** It still takes writes as the primary that it was: the stop for which it was marked has not come about. */
      readonly takesWrites?: boolean;
    }
  /** A restored backup on its way to a primary, with recovery settings of the operator alone. */
  | { readonly role: 'recovering'; readonly settings: Readonly<Record<string, string>> };

/** Where clients wait for what is written. */
export interface Haste {
  /**
   * Looks through settings that were not seen before, for those that PostgreSQL would not start with; default true.
   * Without it they are left as they are in the file, until `validate` and another write.
   */
  readonly look?: boolean;
  /** Waits for the disk; default true. Without it the main file may be empty after a power cut, until `settle`. */
  readonly durable?: boolean;
}

export class Configuration {
  readonly #options: LocalPostgresOptions;
  readonly #places: Places;
  readonly #listen: Listen;
  readonly #warnings = new WarnOnce((text) =>
    this.#options.log('warning', `postgresql.parameters: ${text}`),
  );
  /** Everything that writes the files takes its turn in it. */
  readonly queue: SerialQueue;
  /** The running server is to reread its files, even if the generated ones have not changed. */
  reloadRequested = false;
  /** The password file may be on another disk: if that one hangs, a primary's files are written all the same. */
  readonly #passwords: SerialQueue;
  readonly #validator: SettingsValidator;
  #settings = DEFAULTS;
  /** The last settings of a standby cluster. Its leader keeps them until it is promoted, and so replays the whole archive. */
  #standby: ServerSettings | null = null;
  #required: RequiredSettings | null = null;
  /** See {@link controlledSettings}. */
  #closed = false;
  /** See {@link doubt}. */
  #doubted = false;
  /** The main file may be lost in a power cut. */
  #unsettled = false;
  /** See {@link giveArchiveUp}. */
  #archiveAt = Number.NEGATIVE_INFINITY;
  readonly #names = new SynchronousNames();

  constructor(options: LocalPostgresOptions, places: Places, listen: Listen, tools: Tools) {
    this.#options = options;
    this.#places = places;
    this.#listen = listen;
    this.queue = new SerialQueue(options.clock);
    this.#passwords = new SerialQueue(options.clock);
    this.#validator = new SettingsValidator({
      clock: options.clock,
      places,
      tools,
      text: (conf) => fileText(places, conf, options.customConf ?? null),
      warn: (text) => this.#warnings.warn(text),
    });
  }

  get settings(): ServerSettings {
    return this.#settings;
  }

  set settings(settings: ServerSettings) {
    const placed = changedValues(settings, (values) =>
      withFilePlaces(this.#withoutWrongNames(values), this.#places),
    );
    if (!isDeepStrictEqual(placed, this.#settings)) this.#validator.forget();
    this.#settings = placed;
    if (placed.standbyLeader !== undefined) this.#standby = placed;
  }

  /** PostgreSQL, which is asked about all others, would not say which one it is. */
  #withoutWrongNames(values: Values): Values {
    const wrong = Object.keys(values).filter((name) => !isSettingName(name));
    for (const name of wrong)
      this.#warnings.warn(
        `${JSON.stringify(name)} is ignored: it cannot be set in postgresql.conf`,
      );
    return Object.fromEntries(Object.entries(values).filter(([name]) => !wrong.includes(name)));
  }

  /** Settings were not looked through, and it is time to do so: by `validate` and a write. */
  get unjudged(): boolean {
    return this.#validator.due;
  }

  /** Not in the queue: it takes a program for each wrong one, and names that commits wait for may be next in it. */
  async validate(ms: number): Promise<void> {
    await this.#validator.settle(ms);
  }

  /** synchronous_standby_names as the leader set it; null: the user's own again. */
  set synchronousNames(names: string | null) {
    this.#names.set(names);
  }

  /** See {@link SynchronousNames.first}. */
  get firstNames(): FirstNames | null {
    return this.#names.first;
  }

  set firstNames(first: FirstNames | null) {
    this.#names.first = first;
  }

  /** What was set for it as a primary is over: it confirms nothing any more. */
  startsAsStandby(): void {
    this.#names.startsAsStandby();
  }

  /** Own slot on an upstream; null when slots are not used. */
  get ownSlot(): string | null {
    return this.#settings.useSlots ? slotName(this.#options.name) : null;
  }

  /** pg_control's values, which a standby's may not be below; null for a primary. */
  set required(required: RequiredSettings | null) {
    this.#required = required;
  }

  /** Settings for the command line; says once what it did not take. */
  controlled(): Controlled {
    const { addresses, port } = this.#listen;
    const identity = { listenAddresses: addresses.join(','), port, scope: this.#options.scope };
    const controlled = controlledSettings(
      this.#settings.parameters,
      identity,
      this.#required,
      this.#closed,
    );
    for (const warning of controlled.warnings) this.#warnings.warn(warning);
    return controlled;
  }

  postmasterArguments(): string[] {
    return postmasterArguments(this.#places.dataDir, this.#places.conf, this.controlled());
  }

  /**
   * Writes the files, and the password file of a standby, when it is its turn. Returns whether any file is
   * another than before.
   */
  async write(as: RunsAs, haste: Haste = {}): Promise<boolean> {
    return await this.queue.next(async () => await this.writeNow(as, haste));
  }

  /** The same for work that has its turn in the queue. */
  async writeNow(as: RunsAs, { look = true, durable = true }: Haste = {}): Promise<boolean> {
    const recovery = await this.#section(as);
    const found = await readIfThere(this.#places.conf);
    const before = found ?? '';
    const role = as.role === 'standby' ? 'standby' : 'primary';
    // Where it is to pause at its target somebody wants to look at it, and closed it would end there.
    this.#closed = as.role === 'recovering' && as.settings.recovery_target_action === 'promote';
    const settings = settingsOf(
      this.#settings,
      role,
      this.#asStandbyLeader(as.role === 'standby' ? as.upstream : null),
    );
    await keepOriginal(this.#places);
    const defaults = {
      ...(await this.#defaults(as, before)),
      ...(await this.#archiveDefaults(settings, before)),
    };
    const directory = await directorySetting(this.#places, this.#options.customConf ?? null);
    const confirms = as.role === 'standby' && as.takesWrites !== true ? 'standby' : 'primary';
    const standbyNames = settings.synchronous && confirms === 'standby';
    const cleaned = await removeOverrides(this.#places, standbyNames, this.#options.log);
    await this.#sayOverridden(settings.parameters);
    const wanted = { ...this.#names.parameters(settings, confirms, found), ...directory };
    const kept = as.role === 'primary' && as.door === undefined ? gateFileIn(before) : null;
    const door = as.role === 'primary' ? (as.door ?? kept) : null;
    const conf = { defaults, parameters: wanted, controlled: this.controlled(), recovery, door };
    if (as.role === 'standby') await this.#lookAhead(conf, settings.parameters, look);
    const tried = look && this.#doubted ? '' : before;
    const changed = await writeFiles(this.#places, {
      conf: await this.#validator.fit(conf, settings.parameters, tried, look),
      customConf: this.#options.customConf ?? null,
      pgHba: settings.pgHba,
      pgIdent: settings.pgIdent,
      durable,
    });
    if (look) this.#doubted = false;
    if (!durable) this.#unsettled ||= changed;
    else await this.settle();
    return changed || cleaned;
  }

  /** @param before the text of the file that is being replaced */
  async #defaults({ role }: RunsAs, before: string): Promise<Values> {
    const version = await dataVersion(this.#places);
    if (role !== 'primary') return ownDefaults(version, release(), 'standby');
    const running = await exists(this.#places.postmasterPid);
    return {
      ...ownDefaults(version, release(), 'primary'),
      ...(running && keptAfterPromotion(before, version)),
    };
  }

  async #archiveDefaults(
    { archiveDefaults, parameters, skippableRestore }: ServerSettings,
    before: string,
  ): Promise<Values> {
    const wanted = archiveDefaults ?? (await this.#formerArchiveCommand(before));
    if (wanted === null) return {};
    const defaults = this.#wrapped(this.#inForce({ recoveryConf: wanted }), skippableRestore);
    const { baseConf, configDir, dataDir } = this.#places;
    const libraryIn = async (path: string): Promise<string | null> =>
      readSetting((await readIfThere(path)) ?? '', 'archive_library');
    const library =
      (await libraryIn(join(dataDir, 'postgresql.auto.conf'))) ??
      parameters.archive_library ??
      (await libraryIn(resolve(configDir, this.#options.customConf ?? baseConf)));
    // From version 16 on, the archiver fails if both a library and a command are set.
    const { archive_command: _command, ...others } = defaults;
    return library ? others : defaults;
  }

  /** archive_mode stays on until a restart, and without a command the WAL would fill the disk. */
  async #formerArchiveCommand(before: string): Promise<Values | null> {
    const [defaults = ''] = isGenerated(before) ? before.split('\ninclude ', 1) : [];
    const command = readSetting(defaults, 'archive_command');
    if (command === null || !(await exists(this.#places.postmasterPid))) return null;
    return { archive_command: command };
  }

  /** The file with a primary's rules of who may connect. */
  get hba(): string {
    const { hba_file: own } = settingsOf(this.#settings, 'primary').parameters;
    return resolve(this.#places.dataDir, own ?? this.#places.hba);
  }

  /** Makes what was not written durably durable; nothing to do when there is none. */
  async settle(): Promise<void> {
    if (!this.#unsettled) return;
    await syncFile(this.#places.conf);
    this.#unsettled = false;
  }

  /** What it would have as a primary only: a promotion has no time to ask. */
  async #lookAhead(conf: FilesToWrite['conf'], now: Values, look: boolean): Promise<void> {
    const { parameters } = settingsOf(this.#settings, 'primary');
    if (JSON.stringify(parameters) === JSON.stringify(now)) return;
    const directory = await directorySetting(this.#places, this.#options.customConf ?? null);
    const asPrimary = { ...conf, parameters: { ...parameters, ...directory }, recovery: null };
    await this.#validator.fit(asPrimary, parameters, '', look);
  }

  /** What the files that are there say: a former agent's, when this one has just begun. */
  async current(): Promise<RunsAs> {
    const text = (await readIfThere(this.#places.conf)) ?? '';
    const standby = hasRecovery(text) || (await exists(this.#places.standbySignal));
    if (!standby) return { role: 'primary' };
    const control = await glanceAtControl(this.#places.dataDir).catch(() => null);
    const takesWrites = control === null || control.state === 'in production';
    return { role: 'standby', upstream: followedBy(text), takesWrites };
  }

  /** Forgets what PostgreSQL has said of settings: those that the file has stay in it, others are asked about. */
  askAgain(): void {
    this.#validator.forgetAnswers();
  }

  /**
   * PostgreSQL may not start with what is in the file, nor with what it took before: its programs are others since,
   * or the file came with a copy from a machine that knows more. The next write that may ask does so.
   */
  doubt(): void {
    this.#doubted = true;
    this.askAgain();
  }

  /**
   * A command that asks the archive does not come back, and recovery waits for it whatever it is told: the archive may
   * have gone with the former leader. For a while standbys are started without it, or no member could ever lead.
   */
  giveArchiveUp(): void {
    this.#archiveAt = this.#options.clock.now() + WITHOUT_ARCHIVE_MS;
  }

  /** The user's settings for recovery that are in force now. */
  get recoveryConf(): Values {
    return this.#inForce(this.#settings);
  }

  /** As configured, without its wrapper. Null: there is none that the daemon may bypass. */
  get skippableRestoreCommand(): string | null {
    const { skippableRestore, recoveryConf, archiveDefaults } = this.#settings;
    const command = recoveryConf.restore_command ?? archiveDefaults?.restore_command;
    return skippableRestore && command ? command : null;
  }

  #wrapped(values: Values, skippable: true | undefined): Values {
    return skippable ? withWrappedRestore(values, restoreFiles(this.#places.stateDir)) : values;
  }

  #asStandbyLeader(upstream: Upstream | null): ServerSettings['standbyLeader'] {
    return upstream?.remote === 'leader' ? this.#standby?.standbyLeader : undefined;
  }

  #inForce({ recoveryConf }: Pick<ServerSettings, 'recoveryConf'>): Values {
    if (this.#options.clock.now() >= this.#archiveAt) return recoveryConf;
    const kept = Object.entries(recoveryConf).filter(
      ([name]) => !RECOVERY_COMMANDS.includes(name.toLowerCase()),
    );
    return Object.fromEntries(kept);
  }

  /** After a clone, a rewind or initdb: the files are where the source has them, or copies of them are there. */
  async restoreCopies(): Promise<void> {
    this.doubt();
    await restoreCopies(this.#places);
  }

  /** Is there a data directory whose files can be written? */
  async writable(): Promise<boolean> {
    try {
      return (await readdir(this.#places.dataDir)).includes('PG_VERSION');
    } catch (error) {
      if (isMissing(error)) return false;
      throw error;
    }
  }

  /** ALTER SYSTEM overrides every generated file, and the command line overrides ALTER SYSTEM. */
  async #sayOverridden(parameters: Values): Promise<void> {
    const text = (await readIfThere(join(this.#places.dataDir, 'postgresql.auto.conf'))) ?? '';
    for (const [name, value] of Object.entries(parameters)) {
      const other = isControlled(name) ? null : readSetting(text, name);
      if (other === null || other === value) continue;
      // A command may have the key of an archive in it.
      const [there, here] = /command/.test(name)
        ? ['the value', 'the configured value']
        : [`'${other}'`, `'${value}'`];
      this.#warnings.warn(
        `${name}: ${there} in postgresql.auto.conf overrides ${here}; remove it with ALTER SYSTEM RESET ${name}`,
      );
    }
  }

  /** For a setting of the command line. */
  warnOfIgnoredOverride(name: string): void {
    const local = {
      port: 'postgresql.listen',
      listen_addresses: 'postgresql.listen',
      cluster_name: 'scope',
    }[name];
    const remedy =
      local === undefined
        ? 'change it with tenurectl edit-config'
        : `it follows from ${local}, not from tenurectl edit-config`;
    this.#warnings.warn(
      `${name}: ALTER SYSTEM has no effect, because Tenure sets it on the command line; ${remedy}. Run ALTER SYSTEM RESET ${name}`,
    );
  }

  get confName(): string {
    return basename(this.#places.conf);
  }

  async #section(as: RunsAs): Promise<RecoverySection | null> {
    if (as.role === 'primary') return null;
    if (as.role === 'standby') return await this.#recovery(as.upstream);
    return { primaryConninfo: null, slotName: null, more: as.settings, asGiven: true };
  }

  async #recovery(upstream: Upstream | null): Promise<RecoverySection> {
    const { name, replication, pgpassPath } = this.#options;
    const remote = upstream?.remote;
    const leader = this.#asStandbyLeader(upstream);
    // Also before an election, or a restarted standby leader would replay all that it has held back.
    const delay = remote && this.#standby?.standbyLeader?.applyDelay;
    const settings = (remote && this.#standby) ?? this.#settings;
    const more = {
      ...this.#wrapped(this.#inForce(settings), settings.skippableRestore),
      ...(delay && { recovery_min_apply_delay: delay }),
      ...(upstream?.fastForward && { recovery_min_apply_delay: '0' }),
    };
    if (!upstream?.host) return { primaryConninfo: null, slotName: null, more, remote };
    await this.#passwords.take(`writing ${pgpassPath}`, CHANGE_MS, async () => {
      await writePgpass(pgpassPath, upstream.host, upstream.port, replication);
    });
    const version = await dataVersion(this.#places);
    return {
      primaryConninfo: primaryConninfo(name, upstream, replication, pgpassPath, version),
      slotName: remote === undefined ? this.ownSlot : (leader?.slotName ?? null),
      remote,
      more,
    };
  }
}

function changedValues(settings: ServerSettings, change: (values: Values) => Values) {
  const { byRole, parameters, recoveryConf } = settings;
  const changed = <T extends Pick<ServerSettings, 'parameters'>>(some: T): T => ({
    ...some,
    parameters: change(some.parameters),
  });
  return {
    ...settings,
    parameters: change(parameters),
    recoveryConf: change(recoveryConf),
    ...(settings.standbyLeader && { standbyLeader: changed(settings.standbyLeader) }),
    ...(byRole && {
      byRole: { primary: changed(byRole.primary), replica: changed(byRole.replica) },
    }),
  };
}

/** What is set for one role alone lies over what is set for both. */
function settingsOf(
  settings: ServerSettings,
  role: 'primary' | 'standby',
  standbyLeader?: RoleSettings,
): ServerSettings {
  const own = standbyLeader ?? settings.byRole?.[role === 'primary' ? 'primary' : 'replica'];
  if (own === undefined) return settings;
  return {
    ...settings,
    parameters: { ...settings.parameters, ...own.parameters },
    pgHba: own.pgHba ?? settings.pgHba,
    pgIdent: own.pgIdent ?? settings.pgIdent,
  };
}
