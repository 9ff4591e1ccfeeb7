/** Sets synchronous_standby_names before a promotion. Generating all files takes dozens of reads, while clients wait. */
import { modeIfThere, readIfThere, replaceWithoutSync } from '../../base/files.ts';
import { PLACEHOLDER } from '../../core/sync/quorum.ts';
import type { Places } from '../options.ts';
import { overridesStandbyNames } from './auto-conf.ts';
import { settingLine } from './conftext.ts';

const lineOf = (names: string): string => `\n${settingLine('synchronous_standby_names', names)}\n`;

/** Changes only that line of postgresql.conf, without fsync. Returns false if that would not be enough. */
export async function replacePlaceholder(places: Places, names: string): Promise<boolean> {
  const [text, mode, overridden] = await Promise.all([
    readIfThere(places.conf),
    modeIfThere(places.conf),
    overridesStandbyNames(places),
  ]);
  const around = text?.split(lineOf(`"${PLACEHOLDER}"`));
  if (around?.length !== 2 || mode === null || overridden) return false;
  await replaceWithoutSync(places.conf, around.join(lineOf(names)), mode);
  return true;
}
