/** `edit-config --add`, `--append` and `--remove`. An item is never in a list twice. */
import { CtlError } from '../../procedures/errors.ts';

export const LIST_EDITS = ['remove', 'add', 'append'] as const;

/** These lists replace a whole file, so one line alone would delete the rules in force. */
const RULES = /^postgresql\.pg_(hba|ident)/;

const spaced = (item: unknown): string => String(item).trim().replace(/\s+/g, ' ');

/**
 * @param managed `/config` has `postgresql.pg_hba`
 */
export function editedList(
  {
    key,
    list,
    managed,
  }: { readonly key: string; readonly list: unknown; readonly managed: boolean },
  edit: (typeof LIST_EDITS)[number],
  item: string,
): unknown[] {
  if (list === undefined && RULES.test(key) && !(managed && key === 'postgresql.pg_ident'))
    throw new CtlError(
      `the dynamic configuration has no ${key}; set the whole list with --set or --apply, or run tenurectl migrate-config if tenurectl init made the cluster`,
    );
  const inText = typeof list === 'string' && /^tenure\.(client_networks|dns_names)$/.test(key);
  const items: unknown = inText ? list.split(',').map(spaced) : (list ?? []);
  if (!Array.isArray(items)) throw new CtlError(`${key} is not a list; change it with --set`);
  const others = items.filter((one) => spaced(one) !== spaced(item));
  if (edit === 'add') return [item, ...others];
  if (edit === 'append') return [...others, item];
  if (others.length === items.length)
    throw new CtlError(`${key} has no item ${JSON.stringify(item)}; see tenurectl show-config`);
  // An empty list would leave the file as it is, with the removed line.
  return others.length === 0 && RULES.test(key) ? ['# empty'] : others;
}
