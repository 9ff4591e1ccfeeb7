/** The settings that would change if a standby replaced the primary. `doctor` and the plan of a switchover name them. Pure. */
import type { Diagnostics, ServerSetting } from '../protocol/diagnostics.ts';

export interface SettingDifference {
  readonly parameter: string;
  /** Undefined: the member has PostgreSQL's default. */
  readonly primary: ServerSetting | undefined;
  readonly standby: ServerSetting | undefined;
}

type Member = Pick<Diagnostics, 'name' | 'settings' | 'unreportedSettings'>;

/** Neither changes how a primary behaves. The rewind and timing checks judge them. */
const NOT_COMPARED: readonly string[] = ['data_checksums', 'recovery_min_apply_delay'];

/** Empty if the settings of either member are unknown. */
export function settingDifferences(primary: Member, standby: Member): SettingDifference[] {
  if (!primary.settings.known || !standby.settings.known) return [];
  const ofPrimary = new Map(Object.entries(primary.settings.value));
  const ofStandby = new Map(Object.entries(standby.settings.value));
  const members = [primary, standby];
  const skipped = [...NOT_COMPARED, ...members.flatMap((one) => one.unreportedSettings)];
  return [...new Set([...ofPrimary.keys(), ...ofStandby.keys()])]
    .filter((parameter) => !skipped.includes(parameter))
    .sort()
    .map((parameter) => ({
      parameter,
      primary: ofPrimary.get(parameter),
      standby: ofStandby.get(parameter),
    }))
    .filter(differs);
}

function differs({ primary, standby }: SettingDifference): boolean {
  const perMachine = primary?.perMachine ?? standby?.perMachine;
  if (changesWithRole(standby)) {
    if (primary?.alterSystem) return true;
    const [now, then] = [primary?.credentialHashAsPrimary, standby?.credentialHashAsPrimary];
    return perMachine ? now !== undefined && then === undefined : now !== then;
  }
  if ((primary?.credentialHash ?? primary?.value) === (standby?.credentialHash ?? standby?.value))
    return false;
  // A path or a command may differ on purpose, but ALTER SYSTEM is rarely meant for one machine.
  return (
    !perMachine || standby === undefined || standby.alterSystem || primary?.alterSystem === true
  );
}

/** ALTER SYSTEM overrides the parameters of each role. */
function changesWithRole(setting: ServerSetting | undefined): boolean {
  return setting?.byRole === true && !setting.alterSystem;
}

/** Whether the text of the difference can show both values. */
export function isShown({ primary, standby }: SettingDifference): boolean {
  return (
    [primary, standby].every((one) => one?.credentialHash === undefined) &&
    !changesWithRole(standby)
  );
}

/** A sentence without its full stop. It never has a value that may be a secret. */
export function describeDifference(
  difference: SettingDifference,
  primaryName: string,
  standbyName: string,
): string {
  const { parameter, primary, standby } = difference;
  if (changesWithRole(standby))
    return `${parameter} is set by role, and ${standbyName} would not have the value of ${primaryName} as the primary`;
  if (standby === undefined && !isShown(difference))
    return `${parameter} is set on ${primaryName}, but not on ${standbyName}`;
  if (!isShown(difference))
    return `${parameter} has another value on ${standbyName} than on ${primaryName}`;
  const on = (setting: ServerSetting | undefined, name: string): string =>
    `${setting === undefined ? 'at its default' : `'${setting.value}'`} on ${name}`;
  return `${parameter} is ${on(standby, standbyName)} and ${on(primary, primaryName)}`;
}
