/** The lines of postgresql.conf for failover slots. core/slots/failover-slots.ts decides on them. */
import type { FailoverSettings } from '../../core/model/logical-slots.ts';
import { synchronousSlots } from '../../core/slots/failover-slots.ts';
import { union } from '../../core/sync/quorum.ts';
import { type ConfFile, isGenerated } from '../conf/conffile.ts';
import { readSetting } from '../conf/conftext.ts';

const STANDBY_SLOTS = 'synchronized_standby_slots';
const SYNCHRONIZE = 'sync_replication_slots';
const FEEDBACK = 'hot_standby_feedback';

type Conf = Pick<ConfFile, 'defaults' | 'parameters' | 'controlled' | 'recovery'>;

/** Splits a value of synchronized_standby_slots. */
export function slotList(value: string): readonly string[] {
  return value.toLowerCase().match(/\w+/g) ?? [];
}

/** What a previous run of the daemon wrote. It stays in force until the HA loop has read etcd. */
export function failoverSettingsIn(text: string, synchronous: boolean): FailoverSettings | null {
  const [defaults = ''] = isGenerated(text) ? text.split('\ninclude ', 1) : [];
  const standbySlots = readSetting(defaults, STANDBY_SLOTS);
  const synchronize = readSetting(defaults, SYNCHRONIZE);
  if (standbySlots === null && synchronize === null) return null;
  return {
    synchronize: synchronize === 'on',
    feedback: readSetting(text, FEEDBACK) === 'on',
    standbySlots: synchronous ? [] : slotList(standbySlots ?? ''),
    members: [],
  };
}

/** The operator's own values take precedence, except for hot_standby_feedback, without which no copy is usable. */
export function withFailoverSettings<T extends Conf>(
  conf: T,
  settings: FailoverSettings | null,
  synchronous: boolean,
): T {
  const { defaults, parameters, controlled, recovery } = conf;
  if (settings === null || controlled.file.wal_level?.toLowerCase() !== 'logical') return conf;
  const names = synchronous ? (parameters.synchronous_standby_names ?? '') : '';
  const slots = union(settings.standbySlots, synchronousSlots(names, settings.members));
  // Without an upstream, the postmaster would keep logging that it cannot start the worker.
  const synchronize = settings.synchronize && recovery?.slotName && !recovery.remote;
  return {
    ...conf,
    defaults: {
      ...defaults,
      [STANDBY_SLOTS]: slots.join(','),
      [SYNCHRONIZE]: synchronize ? 'on' : 'off',
    },
    parameters: { ...parameters, ...(settings.feedback && recovery && { [FEEDBACK]: 'on' }) },
  };
}
