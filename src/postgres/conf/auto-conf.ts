/** Removes the settings that Tenure must control from postgresql.auto.conf, which overrides every other file. */
import { join } from 'node:path';
import { fileMode, readIfThere, writeAtomically } from '../../base/files.ts';
import type { Log } from '../../base/log/log.ts';
import type { Places } from '../options.ts';
import { isRecoverySetting, parseSettingLine, readSetting } from './conftext.ts';

const STANDBY_NAMES = 'synchronous_standby_names';

const autoConf = ({ dataDir }: Places): string => join(dataDir, 'postgresql.auto.conf');

export async function overridesStandbyNames(places: Places): Promise<boolean> {
  return readSetting((await readIfThere(autoConf(places))) ?? '', STANDBY_NAMES) !== null;
}

/**
 * Removes all recovery settings. Returns whether the file changed.
 * @param standbyNames also remove synchronous_standby_names. Never on a server that accepts writes: the change could
 * acknowledge waiting commits (rule S2).
 */
export async function removeOverrides(
  places: Places,
  standbyNames: boolean,
  log: Log,
): Promise<boolean> {
  const removed = new Set<string>();
  const lines = ((await readIfThere(autoConf(places))) ?? '').split('\n').filter((line) => {
    const name = parseSettingLine(line)?.name ?? '';
    const controlled = isRecoverySetting(name) || (standbyNames && name === STANDBY_NAMES);
    if (controlled) removed.add(name);
    return !controlled;
  });
  if (removed.size === 0) return false;
  await writeAtomically(autoConf(places), lines.join('\n'), await fileMode(places.dataDir));
  // The values may contain passwords.
  log(
    'warning',
    `removed the ALTER SYSTEM override of ${[...removed].join(', ')}: Tenure manages replication and recovery settings; use tenurectl edit-config, or postgresql.recovery_conf in this member's file`,
  );
  return true;
}
