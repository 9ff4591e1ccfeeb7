/** The effective settings, and the files and command line that come from them. */

import { release } from 'node:os';
import { join, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { messageOf } from '../../base/errors.ts';
import { entriesOf, exists, readIfThere, syncFile } from '../../base/files.ts';
import { WarnOnce } from '../../base/warn-once.ts';
import type { FailoverSettings } from '../../core/model/logical-slots.ts';
import type { Upstream } from '../../core/model/model.ts';
import { slotName } from '../../core/model/names.ts';
import { HOOK_COMMANDS, withWrappedCommands } from '../archive/restore-wrapper.ts';
import type { Tools } from '../exec/tools.ts';
import type { Listen, LocalPostgresOptions, Places } from '../options.ts';
import type { RoleSettings, ServerSettings } from '../postgres.ts';
import { failoverSettingsIn, withFailoverSettings } from '../replication/failover-settings.ts';
import { SynchronousNames } from '../replication/standby-names.ts';
import { dataVersion } from '../sql/connect.ts';
import { primaryConninfo, writePgpass } from '../sql/conninfo.ts';
import { type RequiredSettings, readControlHeader } from '../wal/controlfile.ts';
import { removeOverrides } from './auto-conf.ts';
import { rejectLines, updateRejectLines } from './client-networks.ts';
import {
  type Controlled,
  controlledSettings,
  isControlled,
  postmasterArguments,
  versionDefaults,
} from './commandline.ts';
import {
  followedBy,
  gateFileIn,
  hasRecovery,
  isGenerated,
  keptAfterPromotion,
  ownDefaults,
  type RecoverySection,
  withoutTemporary,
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
import { exceeding } from './held-values.ts';
import { readWithIncludes } from './included.ts';
import { replacePlaceholder } from './placeholder.ts';
import { CHANGE_MS, SerialQueue } from './queue.ts';
import { hasTlsRule, OWN_TLS_SETTINGS, selfSignedSettings } from './self-signed.ts';
import { rulesWithoutClients, TemporarySettings } from './temporary.ts';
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

/** Commands that block recovery while they run. */
const RECOVERY_COMMANDS = ['restore_command', 'recovery_end_command'];
/** How long standbys start without an archive that has hung. */
const WITHOUT_ARCHIVE_MS = 10 * 60_000;

/** The role for which the files are written. */
export type RunsAs =
  /** `gateFile` is the client gate's rules file (client-gate.ts). Null means no gate; absent keeps the current one. */
  | { readonly role: 'primary'; readonly gateFile?: string | null }
  | {
      readonly role: 'standby';
      readonly upstream: Upstream | null;
      readonly gateFile?: string | null;
      /** The server was marked as a standby but has not stopped, so it still accepts writes. */
      readonly takesWrites?: boolean;
      /** Leaves restore_command unwrapped, because pg_rewind may read only 1023 bytes of it. */
      readonly forRewind?: true;
    }
  /** A restored backup that recovers with only the operator's settings and then becomes a primary. */
  | { readonly role: 'recovering'; readonly settings: Readonly<Record<string, string>> };

/** Shortcuts for writes that clients are waiting for. */
export interface ConfWriteOptions {
  /**
   * Whether to validate new settings (default true). If false, they keep their current values in the file until
   * `validate` and another write.
   */
  readonly validateNow?: boolean;
  /** Whether to fsync (default true). If false, a power failure before `syncConf` may leave postgresql.conf empty. */
  readonly durable?: boolean;
}

export class Configuration {
  readonly #options: LocalPostgresOptions;
  readonly #places: Places;
  readonly #listen: Listen;
  readonly #warnings = new WarnOnce((text) =>
    this.#options.log('warning', `postgresql.parameters: ${text}`),
  );
  /** Serializes all writes of the configuration files. */
  readonly queue: SerialQueue;
  readonly temporary = new TemporarySettings();
  readonly standbyNames = new SynchronousNames();
  /** Forces a reload even if the generated files have not changed. */
  reloadRequested = false;
  /** Null: the cluster has no failover slot. Undefined: not known yet, so the file's settings stay. */
  failover: FailoverSettings | null | undefined;
  /** A separate queue, so that a hung disk under the password file does not block a primary's files. */
  readonly #passwords: SerialQueue;
  readonly #validator: SettingsValidator;
  #settings = DEFAULTS;
  #rejectLines: readonly string[] = [];
  /** The last settings of a standby cluster. Its leader keeps them until it is promoted, and so replays the whole archive. */
  #standby: ServerSettings | null = null;
  #required: RequiredSettings | null = null;
  /** Values above the configured ones, without which the server could not have started. */
  #held: Readonly<Record<string, string>> = {};
  /** For the version of the data, as of the last write. */
  #versionDefaults: Values = {};
  /** See {@link controlledSettings}. */
  #closed = false;
  /** See {@link revalidateAll}. */
  #revalidateAll = false;
  /** postgresql.conf has been written but not synced. */
  #needsSync = false;
  /** See {@link suspendArchive}. */
  #archiveResumesAt = Number.NEGATIVE_INFINITY;
  /** The recovery commands of postgresql.base.conf or `custom_conf`, as of the last write for a standby. */
  #inherited: Values = {};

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
      text: (conf) => fileText(places, conf),
      warn: (text) => this.#warnings.warn(text),
    });
  }

  get settings(): ServerSettings {
    return this.#settings;
  }

  get hasSettings(): boolean {
    return this.#settings !== DEFAULTS;
  }

  set settings(settings: ServerSettings) {
    const placed = changedValues(settings, (values) =>
      withFilePlaces(this.#withoutInvalidNames(values), this.#places),
    );
    if (!isDeepStrictEqual(placed, this.#settings)) this.#validator.forget();
    this.#settings = placed;
    this.#rejectLines = rejectLines(placed.admittedNetworks);
    if (placed.standbyLeader !== undefined) this.#standby = placed;
  }

  /** Drops invalid names here, because PostgreSQL's dry run would not identify them. */
  #withoutInvalidNames(values: Values): Values {
    const wrong = Object.keys(values).filter((name) => !isSettingName(name));
    for (const name of wrong)
      this.#warnings.warn(
        `${JSON.stringify(name)} is ignored: it cannot be set in postgresql.conf`,
      );
    return Object.fromEntries(Object.entries(values).filter(([name]) => !wrong.includes(name)));
  }

  /** Whether unvalidated settings are due for `validate` and another write. */
  get needsValidation(): boolean {
    return this.#validator.due;
  }

  /** Runs outside the queue: each invalid setting costs a process, and commits may be waiting for a queued write. */
  async validate(ms: number): Promise<void> {
    await this.#validator.runPending(ms);
  }

  /** The name of this member's slot on its upstream, or null if slots are not used. */
  get ownSlot(): string | null {
    return this.#settings.useSlots ? slotName(this.#options.name) : null;
  }

  /** Sets a standby's minimum values from pg_control. Null for a primary. */
  set required(required: RequiredSettings | null) {
    this.#required = required;
  }

  /** Sets what the data directory needs, before a start. It applies until the next one. */
  set held(values: Readonly<Record<string, string>>) {
    this.#held = exceeding(values, this.#settings.parameters);
    for (const [name, value] of Object.entries(this.#held))
      this.#options.log(
        'warning',
        `starting with ${name} = ${value}, because the configured value is too low for the server's replication slots, replication origins or prepared transactions; raise it, or remove them and restart`,
      );
  }

  /** Returns the command-line settings, and warns once about each rejected value. */
  controlled(): Controlled {
    const { addresses, port } = this.#listen;
    const identity = { listenAddresses: addresses.join(','), port, scope: this.#options.scope };
    const { parameters } = this.#settings;
    const controlled = controlledSettings(
      { ...this.#versionDefaults, ...parameters, ...exceeding(this.#held, parameters) },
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

  /** Queues a write of the files, including a standby's password file. Returns whether any file changed. */
  async write(as: RunsAs, haste: ConfWriteOptions = {}): Promise<boolean> {
    return await this.queue.next(async () => await this.writeNow(as, haste));
  }

  /** Like `write`, for a caller that already runs in the queue. */
  async writeNow(
    as: RunsAs,
    { validateNow = true, durable = true }: ConfWriteOptions = {},
  ): Promise<boolean> {
    const recovery = await this.#section(as);
    const found = await readIfThere(this.#places.conf);
    const before = withoutTemporary(found ?? '');
    this.temporary.resumeFrom(found ?? '');
    const role = as.role === 'standby' ? 'standby' : 'primary';
    // A recovery that is to pause at its target needs hot_standby, or the server would shut down there.
    this.#closed = as.role === 'recovering' && as.settings.recovery_target_action === 'promote';
    const settings = settingsOf(
      this.#settings,
      role,
      this.#asStandbyLeader(as.role === 'standby' ? as.upstream : null),
    );
    await keepOriginal(this.#places);
    const version = await dataVersion(this.#places);
    this.#versionDefaults = versionDefaults(version);
    const defaults = {
      ...(await this.#defaults(as, before, version)),
      ...(await this.#archiveDefaults(settings, before)),
      ...(await this.#tlsDefaults(settings)),
      ...(this.temporary.noloadbalance && { 'tenure.noloadbalance': 'on' }),
    };
    const directory = await directorySetting(this.#places);
    const confirms = as.role === 'standby' && as.takesWrites !== true ? 'standby' : 'primary';
    const standbyNames = settings.synchronous && confirms === 'standby';
    const cleaned = await removeOverrides(this.#places, standbyNames, this.#options.log);
    await this.#warnOfOverrides(settings.parameters);
    const wanted = { ...this.standbyNames.parameters(settings, confirms, found), ...directory };
    const given = as.role === 'primary' || as.role === 'standby' ? as.gateFile : null;
    const gateFile = given === undefined ? gateFileIn(before) : given;
    const conf: FilesToWrite['conf'] = {
      defaults,
      parameters: wanted,
      controlled: this.controlled(),
      recovery,
      gateFile,
    };
    if (as.role === 'standby')
      await this.#validateAsPrimary(conf, settings.parameters, validateNow);
    const tried = validateNow && this.#revalidateAll ? '' : before;
    const valid = await this.#validator.withValidSettings(
      conf,
      settings.parameters,
      tried,
      validateNow,
    );
    const complete = { ...valid, temporary: this.temporary.parameters(role) };
    const changed = await writeFiles(this.#places, {
      conf: withFailoverSettings(complete, await this.#failoverFor(before), settings.synchronous),
      pgHba: await this.#hbaRules(settings, role),
      pgIdent: settings.pgIdent,
      durable,
    });
    if (validateNow) this.#revalidateAll = false;
    if (!durable) this.#needsSync ||= changed;
    else await this.syncConf();
    return (await this.#restrictOtherFiles(settings, gateFile)) || changed || cleaned;
  }

  /** A shortcut for `writeNow` without fsync. Returns false if the files must be generated, as for failover slots. */
  async replacePlaceholder(names: string): Promise<boolean> {
    if (this.failover !== null) return false;
    const replaced = await replacePlaceholder(this.#places, names).catch(() => false);
    this.#needsSync ||= replaced;
    return replaced;
  }

  async #hbaRules(settings: ServerSettings, role: RunsAs['role']): Promise<string[] | null> {
    const rules = this.temporary.refusesClients(role)
      ? await rulesWithoutClients(this.#options, settings, this.#places.hba)
      : settings.pgHba;
    return rules && [...this.#rejectLines, ...rules];
  }

  /** Applies `tenure.client_networks` to the rules that `writeFiles` does not write: the operator's file, and a closed gate's. */
  async #restrictOtherFiles(
    { parameters, pgHba }: ServerSettings,
    gateFile: string | null,
  ): Promise<boolean> {
    const own = parameters.hba_file ?? (pgHba === null ? this.#places.hba : null);
    let changed = false;
    for (const path of [own, gateFile].filter((one) => one !== null)) {
      try {
        if (await updateRejectLines(path, this.#rejectLines)) changed = true;
      } catch (error) {
        // A file that belongs to root must not prevent a promotion.
        if (this.#rejectLines.length > 0)
          this.#warnings.warn(
            `hba_file: cannot apply tenure.client_networks to ${path}: ${(error as NodeJS.ErrnoException).code ?? messageOf(error)}`,
          );
      }
    }
    return changed;
  }

  async #failoverFor(before: string): Promise<FailoverSettings | null> {
    const { synchronous, useSlots, standbyLeader } = this.#settings;
    if (!useSlots || standbyLeader) this.failover = null;
    if (this.failover === undefined) this.failover = failoverSettingsIn(before, synchronous);
    // After the rollback of an upgrade, PostgreSQL may not know these settings.
    return this.failover && (await dataVersion(this.#places)) >= 17 ? this.failover : null;
  }

  /** Includes those that a clone or rewind has just brought from the primary. */
  async failoverSettings(): Promise<FailoverSettings | null> {
    const text = (await readIfThere(this.#places.conf)) ?? '';
    return this.failover ?? failoverSettingsIn(text, true);
  }

  /** The operator's own sync_replication_slots for a standby; null if there is none. */
  async userSyncsSlots(): Promise<boolean | null> {
    const { parameters } = settingsOf(this.#settings, 'standby');
    const value = await this.#userSetting('sync_replication_slots', parameters);
    return value === null ? null : /^(on|t|y|1)/i.test(value);
  }

  async #userSetting(name: string, parameters: Values): Promise<string | null> {
    const { userConf, dataDir } = this.#places;
    const valueIn = async (path: string): Promise<string | null> =>
      readSetting((await readIfThere(path)) ?? '', name);
    return (
      (await valueIn(join(dataDir, 'postgresql.auto.conf'))) ??
      parameters[name] ??
      (await valueIn(userConf))
    );
  }

  /** @param before the text of the file that is being replaced */
  async #defaults({ role }: RunsAs, before: string, version: number): Promise<Values> {
    if (role !== 'primary') return ownDefaults(version, release(), 'standby');
    const running = await exists(this.#places.postmasterPid);
    return {
      ...ownDefaults(version, release(), 'primary'),
      ...(running && keptAfterPromotion(before, version)),
    };
  }

  async #archiveDefaults(
    { archiveDefaults, parameters }: ServerSettings,
    before: string,
  ): Promise<Values> {
    const wanted = archiveDefaults ?? (await this.#formerArchiveCommand(before));
    if (wanted === null) return {};
    const defaults = this.#wrapped(this.#inForce({ recoveryConf: wanted }));
    const library = await this.#userSetting('archive_library', parameters);
    // From version 16 on, the archiver fails if both a library and a command are set.
    const { archive_command: _command, ...others } = defaults;
    return library ? others : defaults;
  }

  async #tlsDefaults({ pgHba, parameters }: ServerSettings): Promise<Values> {
    if (!hasTlsRule(pgHba) || OWN_TLS_SETTINGS.some((name) => name in parameters)) return {};
    const { userConf, dataDir, stateDir } = this.#places;
    const files = [userConf, join(dataDir, 'postgresql.auto.conf')];
    const text = (await Promise.all(files.map((one) => readWithIncludes(one)))).join('\n');
    if (OWN_TLS_SETTINGS.some((name) => readSetting(text, name) !== null)) return {};
    try {
      return await selfSignedSettings(stateDir, this.#options.clock);
    } catch (error) {
      this.#warnings.warn(
        `ssl is off, so no hostssl rule applies, because a certificate could not be created: ${messageOf(error)}`,
      );
      return {};
    }
  }

  /** archive_mode stays on until a restart, and without a command the WAL would fill the disk. */
  async #formerArchiveCommand(before: string): Promise<Values | null> {
    const [defaults = ''] = isGenerated(before) ? before.split('\ninclude ', 1) : [];
    const command = readSetting(defaults, 'archive_command');
    if (command === null || !(await exists(this.#places.postmasterPid))) return null;
    return { archive_command: command };
  }

  /** The path of the primary's pg_hba.conf. */
  get hba(): string {
    const { hba_file: own } = settingsOf(this.#settings, 'primary').parameters;
    return resolve(this.#places.dataDir, own ?? this.#places.hba);
  }

  /** Syncs postgresql.conf if it was written without fsync. */
  async syncConf(): Promise<void> {
    if (!this.#needsSync) return;
    await syncFile(this.#places.conf);
    this.#needsSync = false;
  }

  /** Validates the primary's settings in advance, because a promotion has no time for that. */
  async #validateAsPrimary(
    conf: FilesToWrite['conf'],
    now: Values,
    validateNow: boolean,
  ): Promise<void> {
    const { parameters } = settingsOf(this.#settings, 'primary');
    if (JSON.stringify(parameters) === JSON.stringify(now)) return;
    const directory = await directorySetting(this.#places);
    const asPrimary = { ...conf, parameters: { ...parameters, ...directory }, recovery: null };
    await this.#validator.withValidSettings(asPrimary, parameters, '', validateNow);
  }

  /** Reads the role from the files on disk, which a previous run of the daemon may have written. */
  async current(): Promise<RunsAs> {
    const text = (await readIfThere(this.#places.conf)) ?? '';
    const standby = hasRecovery(text) || (await exists(this.#places.standbySignal));
    if (!standby) return { role: 'primary' };
    const control = await readControlHeader(this.#places.dataDir).catch(() => null);
    const takesWrites = control === null || control.state === 'in production';
    return { role: 'standby', upstream: followedBy(text), takesWrites };
  }

  /** Forgets validation results. Settings that are in the file stay; the others are validated again. */
  forgetValidation(): void {
    this.#validator.forgetResults();
  }

  /**
   * Makes the next validating write check even the settings that are already in the file. They may be invalid
   * after an upgrade, or in a copy from another machine.
   */
  revalidateAll(): void {
    this.#revalidateAll = true;
    this.forgetValidation();
  }

  /**
   * Starts standbys without the archive for a while. Recovery cannot be interrupted while an archive command
   * hangs, and if the archive failed together with the leader, no member could be promoted.
   */
  suspendArchive(): void {
    this.#archiveResumesAt = this.#options.clock.now() + WITHOUT_ARCHIVE_MS;
  }

  /** The user's recovery settings that are currently in force. */
  get recoveryConf(): Values {
    return this.#inForce(this.#settings);
  }

  /** The recovery commands without their wrappers, among other settings. */
  get recoveryCommands(): Values {
    const { recoveryConf, archiveDefaults } = this.#settings;
    return { ...archiveDefaults, ...this.#inherited, ...recoveryConf };
  }

  async #readInherited(): Promise<Values> {
    const { configDir, conf, baseConf } = this.#places;
    // The first write renames the operator's postgresql.conf to the base file.
    const isRenamed = (await exists(baseConf)) || isGenerated((await readIfThere(conf)) ?? '');
    const file = this.#options.customConf ?? (isRenamed ? baseConf : conf);
    const text = await readWithIncludes(resolve(configDir, file));
    return Object.fromEntries(
      ['restore_command', ...HOOK_COMMANDS].flatMap((name) => {
        const value = readSetting(text, name);
        return value === null ? [] : [[name, value]];
      }),
    );
  }

  #wrapped(values: Values): Values {
    return withWrappedCommands(values, this.#places.stateDir, this.#settings);
  }

  #asStandbyLeader(upstream: Upstream | null): ServerSettings['standbyLeader'] {
    return upstream?.remote === 'leader' ? this.#standby?.standbyLeader : undefined;
  }

  #inForce({ recoveryConf }: Pick<ServerSettings, 'recoveryConf'>): Values {
    if (this.#options.clock.now() >= this.#archiveResumesAt) return recoveryConf;
    const kept = Object.entries(recoveryConf).filter(
      ([name]) => !RECOVERY_COMMANDS.includes(name.toLowerCase()),
    );
    return Object.fromEntries(kept);
  }

  /** Restores missing configuration files after a clone, a rewind or initdb. */
  async restoreCopies(): Promise<void> {
    this.revalidateAll();
    await restoreCopies(this.#places);
  }

  /** Whether an initialized data directory exists. */
  async writable(): Promise<boolean> {
    return (await entriesOf(this.#places.dataDir)).includes('PG_VERSION');
  }

  /** ALTER SYSTEM overrides every generated file, and the command line overrides ALTER SYSTEM. */
  async #warnOfOverrides(parameters: Values): Promise<void> {
    const text = (await readIfThere(join(this.#places.dataDir, 'postgresql.auto.conf'))) ?? '';
    for (const [name, value] of Object.entries(parameters)) {
      const other = isControlled(name) ? null : readSetting(text, name);
      if (other === null || other === value) continue;
      // A command may contain credentials for the archive.
      const [there, here] = /command/.test(name)
        ? ['the value', 'the configured value']
        : [`'${other}'`, `'${value}'`];
      this.#warnings.warn(
        `${name}: ${there} in postgresql.auto.conf overrides ${here}; remove it with ALTER SYSTEM RESET ${name}`,
      );
    }
  }

  /** Warns that ALTER SYSTEM has no effect on a command-line setting. */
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

  async #section(as: RunsAs): Promise<RecoverySection | null> {
    if (as.role === 'primary') return null;
    if (as.role === 'recovering')
      return { primaryConninfo: null, slotName: null, more: as.settings, asGiven: true };
    const section = await this.#recovery(as.upstream);
    const { restore_command } = this.#inForce({ recoveryConf: this.recoveryCommands });
    return as.forRewind
      ? { ...section, more: { ...section.more, restore_command: restore_command ?? '' } }
      : section;
  }

  async #recovery(upstream: Upstream | null): Promise<RecoverySection> {
    const { name, replication, pgpassPath } = this.#options;
    const remote = upstream?.remote;
    const leader = this.#asStandbyLeader(upstream);
    // Also before an election, or a restarted standby leader would replay all that it has held back.
    const delay = remote && this.#standby?.standbyLeader?.applyDelay;
    const settings = (remote && this.#standby) ?? this.#settings;
    this.#inherited = await this.#readInherited();
    const more = {
      ...this.#wrapped({ ...this.#inherited, ...this.#inForce(settings) }),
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

/** Role-specific settings override the common ones. */
export function settingsOf(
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
