/** Options for PostgreSQL's tools, as far as the daemon leaves them to the user (C-6.7). */
import { isReserved } from '../postgres/exec/tool-options.ts';
import type { ToolOption } from './schema/values.ts';

/** Those that may stay; each of the others gives a warning. */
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
