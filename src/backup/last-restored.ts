/**
 * When each backup was last restored. Pure.
 *
 * A verification writes an annotation, which expires with the backup. It can do so because it is a job, and jobs take
 * turns. Any other restore may run beside a backup, and would lose the race for backup.info, so it is noted in etcd.
 */
import type { Backup } from './catalog.ts';
import type { Restore, State } from './state.ts';

/** Every HA cycle reads the key. */
const MOST_RESTORES = 10;

export function withRestore(state: State, restore: Restore): State {
  const others = (state.restores ?? []).filter(({ label }) => label !== restore.label);
  return { ...state, restores: [...others, restore].slice(-MOST_RESTORES) };
}

/** Undefined: no restore is recorded. @param state null if etcd cannot be read, or the backups are another cluster's */
export function lastRestoreOf(
  { label, verifiedAt }: Pick<Backup, 'label' | 'verifiedAt'>,
  state: State | null,
): Restore | undefined {
  // Earlier releases wrote no annotation, but their last verification is in the state.
  const at =
    verifiedAt ?? (state?.verified?.label === label ? state.verified.verifiedAt : undefined);
  const verifications = at === undefined ? [] : [{ label, at, by: 'verification' }];
  const restores = (state?.restores ?? []).filter((one) => one.label === label);
  return [...verifications, ...restores].sort((a, b) => a.at - b.at).at(-1);
}
