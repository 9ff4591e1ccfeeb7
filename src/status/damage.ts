/** The tags of a damaged member. Load balancers, the client library and `list` learn from them that it is out of service. */
import { DAMAGED_TAGS } from '../core/model/damage.ts';
import type { Settings } from '../core/model/settings.ts';
import { parseTags } from '../core/model/tags.ts';

/** The REST API reuses a response for as long as the settings are the same object. */
const tagged = new WeakMap<Settings, Settings>();

export function withDamagedTags(settings: Settings): Settings {
  const { clonefrom: _clonefrom, ...own } = settings.tags.raw;
  const result = tagged.get(settings) ?? {
    ...settings,
    tags: parseTags({ ...own, ...DAMAGED_TAGS }),
  };
  tagged.set(settings, result);
  return result;
}
