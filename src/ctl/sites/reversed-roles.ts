/** Predicts whether the target can serve as the primary site, with the source replicating from it. Pure. */

import { isObject, valueAt } from '../../base/objects.ts';
import { parseBoolean } from '../../config/schema/values.ts';
import { hostPort } from '../../core/model/address.ts';
import { restoreLine } from '../../core/model/restore.ts';
import { SLOT_KEYS, synchronousModeOf } from '../../core/model/settings.ts';
import { isOpen } from '../../core/model/upgrade.ts';
import { upstreamOf } from '../../core/situation.ts';
import { STANDBY_LIMITS } from '../../health/checks/settings.ts';
import { settingOf } from '../../health/facts.ts';
import { admits, anyOf } from '../../health/hba-verdict.ts';
import type { Diagnostics } from '../../protocol/diagnostics.ts';
import { configOf, possibleLeaders, type Site } from './site.ts';

export interface Concern {
  /** Otherwise only a warning. */
  readonly fatal: boolean;
  readonly text: string;
}

export interface Follower {
  readonly diagnostics: Diagnostics;
  /** The IP addresses of its connect_address. */
  readonly addresses: readonly string[];
}

const fatal = (text: string): Concern => ({ fatal: true, text });

/** `standby_cluster.host` for a cluster that follows this site through its failovers. */
export function hostListOf(site: Site): string {
  return possibleLeaders(site)
    .flatMap((member) => upstreamOf(member) ?? [])
    .map(({ host, port }) => hostPort(host, port))
    .join(',');
}

export function* configConcerns(target: Site, slot: string | undefined): Generator<Concern> {
  const config = configOf(target.view);
  const strict = [config.synchronous_mode, config.synchronous_mode_strict].every(
    (value) => synchronousModeOf(value) !== 'off',
  );
  if (strict && target.members.length < 2)
    yield fatal(
      'the target has synchronous_mode_strict but no replica, so its commits would block',
    );
  if (!slot) {
    if (isObject(config.standby_cluster) && config.standby_cluster.primary_slot_name)
      yield {
        fatal: false,
        text: 'the target uses a replication slot, but without --primary-slot-name the source will not',
      };
  } else if (!keepsPhysicalSlot(config, slot))
    yield fatal(
      `the target will have no physical slot ${slot} as the primary; add it to its slots`,
    );
}

function keepsPhysicalSlot(config: Readonly<Record<string, unknown>>, name: string): boolean {
  const slots = SLOT_KEYS.map((key) => config[key]).find(isObject) ?? {};
  if (!Object.hasOwn(slots, name)) return false;
  if (parseBoolean(valueAt(config, ['postgresql', 'use_slots'])) === false) return false;
  const slot = slots[name];
  return !isObject(slot) || (slot.plugin === undefined && slot.cluster_type !== 'standby');
}

export function* settingConcerns(follower: Diagnostics, primary: Diagnostics): Generator<Concern> {
  for (const parameter of STANDBY_LIMITS) {
    const [own, needed] = [settingOf(follower, parameter), settingOf(primary, parameter)];
    if (Number(own) < Number(needed))
      yield fatal(
        `${parameter} is ${own} in the source and ${needed} in the target, so the source would stop replaying WAL`,
      );
  }
}

/** Both sites stay read-only until the target has replayed the source's shutdown checkpoint. */
export function* lastRecordConcerns(
  source: Diagnostics,
  target: Diagnostics,
  streams: boolean,
): Generator<Concern> {
  const delay = settingOf(target, 'recovery_min_apply_delay') ?? '0';
  if (delay !== '0')
    yield fatal(
      `${target.name} of the target has recovery_min_apply_delay ${delay}; remove the delay first`,
    );
  const archivesAsStandby = source.archive.known && source.archive.value.mode === 'always';
  if (!streams && settingOf(source, 'archive_library') && !archivesAsStandby)
    yield fatal(
      `${source.name} of the source would not archive its last segment through archive_library; let the target stream, or set archive_mode to always`,
    );
}

export function* hbaConcerns(
  { diagnostics, addresses }: Follower,
  { name, hba, ...primary }: Diagnostics,
): Generator<Concern> {
  const user = diagnostics.policy.replicationUser;
  const noTls = primary.settings.known && primary.settings.value.ssl?.value === 'off';
  const logins = addresses.flatMap((address) =>
    (noTls ? [false] : [true, false]).map((ssl) => ({ database: null, user, address, ssl })),
  );
  const admitted =
    hba.known && logins.length > 0
      ? anyOf(logins.map((login) => admits(hba.value.rules, login)))
      : null;
  const file = `pg_hba.conf of ${name} of the target`;
  const login = `replication by ${user} from ${addresses.join(', ') || diagnostics.name}`;
  if (admitted === null)
    yield { fatal: false, text: `cannot tell whether ${file} allows ${login}` };
  if (admitted === false)
    yield fatal(
      `${file} rejects ${login} (use --skip-hba-check if the source connects from another address)`,
    );
}

export function rollbackConcerns({ view }: Site): Concern[] {
  if (!isOpen(view.upgrade) && restoreLine(view.restore) === null) return [];
  const what = isOpen(view.upgrade) ? 'a major upgrade' : 'a restore in place';
  return [
    {
      fatal: false,
      text: `${what} is open at the source, which cannot roll it back as a standby cluster`,
    },
  ];
}
