/** `config-history`: the recorded changes of the dynamic configuration, or one whole version. */

import { isDeepStrictEqual } from 'node:util';
import { diffArrays } from 'diff';
import { isObject, type Tree } from '../../base/objects.ts';
import { hasWithheld, withoutSecrets } from '../../config/withheld-secrets.ts';
import type { ClusterView } from '../../core/model/model.ts';
import { CtlError } from '../../procedures/errors.ts';
import type { Session } from '../../procedures/session.ts';
import type { ConfigVersion } from '../../protocol/config-history.ts';
import { keptVersions, LISTED_CHANGES } from '../../store/codec/config-versions.ts';
import { keptConfig } from '../../store/config-history.ts';
import { jsonText, yamlText } from '../formats.ts';

export interface HistoryOptions {
  readonly format: 'pretty' | 'json' | 'yaml';
  readonly show?: number;
}

export interface ListedChange extends Omit<ConfigVersion, 'config'> {
  readonly current: boolean;
  /** `- KEY: OLD` and `+ KEY: NEW`. */
  readonly difference: readonly string[];
  /** What the difference does not tell. */
  readonly note: string | null;
}

export async function configHistory(session: Session, options: HistoryOptions): Promise<void> {
  const { format, show } = options;
  const { versions, current } = await readVersions(session);
  const serialized = format === 'json' ? jsonText : yamlText;
  if (show !== undefined) return session.terminal.say(serialized(configAt(versions, show)));
  const changes = versions.slice(0, LISTED_CHANGES).map((version, index): ListedChange => {
    const { revision, at, source, author } = version;
    const compared = compare(version, versions.slice(index + 1));
    return { revision, current: revision === current, at, source, author, ...compared };
  });
  session.terminal.say(
    format === 'pretty' ? changes.map(changeText).join('\n\n') : serialized(changes),
  );
}

/** Newest first. The present version is among them even if nobody has recorded it. */
export async function readVersions({ store, clock }: Session): Promise<{
  readonly view: ClusterView;
  readonly versions: readonly ConfigVersion[];
  readonly current: number | null;
}> {
  const recorded = await store.readConfigHistory();
  const view = await store.read();
  const { config } = view;
  if (config.kind === 'absent') {
    if (recorded.length > 0) return { view, versions: recorded, current: null };
    throw new CtlError('etcd has no configuration; check the cluster name and namespace');
  }
  const text = config.kind === 'valid' ? JSON.stringify(config.values) : config.text;
  const present: ConfigVersion = {
    revision: config.modRevision,
    source: 'read',
    at: clock.wall().toISOString(),
    author: null,
    config: keptConfig(text, withoutSecrets),
  };
  return { view, versions: keptVersions([...recorded, present]), current: config.modRevision };
}

export function configAt(versions: readonly ConfigVersion[], revision: number): Tree {
  const config = versions.find((version) => version.revision === revision)?.config;
  if (config === undefined)
    throw new CtlError(`revision ${revision} is not recorded; see tenurectl config-history`);
  if (typeof config === 'string')
    throw new CtlError(`the content of revision ${revision} was not kept, because ${config}`);
  return config;
}

function compare(
  { config, source }: ConfigVersion,
  older: readonly ConfigVersion[],
): Pick<ListedChange, 'difference' | 'note'> {
  if (typeof config === 'string')
    return { difference: [], note: `The content was not kept, because ${config}.` };
  const base = older.find((version) => isObject(version.config));
  if (base === undefined) return { difference: [], note: 'No earlier content is recorded.' };
  const difference = differenceOf(base.config, config, []);
  const notes = [
    base !== older[0] && `Compared with revision ${base.revision}.`,
    source === 'read' && 'The write was not recorded, so this may combine several changes.',
    difference.length === 0 &&
      (hasWithheld(config) ? 'No difference outside the withheld secrets.' : 'No difference.'),
  ];
  return { difference, note: notes.filter(Boolean).join(' ') || null };
}

/** Each line names its whole key, which the context of a unified diff often leaves out. */
function differenceOf(before: unknown, after: unknown, path: readonly string[]): string[] {
  if (isDeepStrictEqual(before, after)) return [];
  const line = (sign: string, value: unknown): string[] =>
    value === undefined ? [] : [`${sign} ${path.join('.')}: ${JSON.stringify(value)}`];
  const [old = {}, next = {}] = [before, after];
  // An empty map that comes or goes is a change too: it can name a slot.
  if (isObject(old) && isObject(next) && Object.keys({ ...old, ...next }).length > 0)
    return Object.keys({ ...old, ...next })
      .sort()
      .flatMap((key) => differenceOf(old[key], next[key], [...path, key]));
  if (!Array.isArray(before) || !Array.isArray(after))
    return [...line('-', before), ...line('+', after)];
  const texts = (list: readonly unknown[]): string[] => list.map((item) => JSON.stringify(item));
  return diffArrays(texts(before), texts(after)).flatMap(({ added, removed, value }) =>
    added || removed
      ? value.map((item) => `${added ? '+' : '-'} ${path.join('.')}[]: ${item}`)
      : [],
  );
}

function changeText(change: ListedChange): string {
  const { revision, current, at, source, author, difference, note } = change;
  const time = at.replace('T', ' ').replace(/\.\d+Z$/, ' UTC');
  const lines = [
    `Revision ${revision}${current ? ' (current)' : ''}, ${source === 'read' ? 'at an unknown time before ' : ''}${time}`,
    author === null
      ? 'By an unknown author, such as patronictl, etcdctl or an adoption'
      : `By ${author.user} from ${author.from}, through ${author.via}`,
    ...difference,
    ...(note === null ? [] : [note]),
  ];
  // Callers choose some of these texts, and must not be able to forge lines or control the terminal.
  return lines.map((line) => line.replace(/[\p{C}\u2028\u2029]/gu, ' ')).join('\n  ');
}
