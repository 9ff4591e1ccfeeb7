/** Filters out the options of initdb, pg_basebackup and pg_rewind that the daemon controls. */
import { isReserved } from '../postgres/exec/tool-options.ts';
import type { ToolOption } from './schema/values.ts';

/** Returns the allowed options, and adds a warning for each of the others. */
export function allowedOptions(
  path: string,
  options: readonly ToolOption[],
  own: ReadonlySet<string>,
  warnings: string[],
): readonly ToolOption[] {
  return options.filter((option) => {
    if (!isReserved(option.name, option.value, own)) return true;
    warnings.push(`${path}: ${option.name} is ignored: the daemon controls this option`);
    return false;
  });
}
