/**
 * Chooses the synchronous_standby_names for postgresql.conf (rule S2). On a running primary only the leader's own
 * step changes it. Any other write, as by a daemon that has just started or lost its lease, keeps the current
 * value; otherwise waiting commits could be acknowledged.
 */
import { PLACEHOLDER } from '../../core/sync/quorum.ts';
import { readSetting } from '../conf/conftext.ts';
import type { ServerSettings } from '../postgres.ts';

const NAME = 'synchronous_standby_names';

/** A change of synchronous_standby_names from empty to non-empty, which takes effect with a checkpoint. */
export interface FirstNames {
  /** The running checkpoint, or null if one has yet to be requested. */
  checkpoint: Promise<void> | null;
}

export class SynchronousNames {
  /** The names last set for this server, or null if this run of the daemon has set none. */
  #names: string | null = null;
  /** Whether the value in the file is the leader's rather than the user's. Null if a previous run wrote it. */
  #owned: boolean | null = null;
  /** Set from the first write of non-empty names until commits are known to wait. */
  first: FirstNames | null = null;

  /** Sets the leader's synchronous_standby_names. Null restores the user's value. */
  set(names: string | null): void {
    this.#names = names;
    this.#owned = names !== null;
  }

  /**
   * Returns `settings.parameters` with the right synchronous_standby_names.
   * @param before the current text of the file, or null if there is none
   */
  parameters(
    settings: Pick<ServerSettings, 'parameters' | 'synchronous'>,
    role: 'primary' | 'standby',
    before: string | null,
  ): Readonly<Record<string, string>> {
    const { parameters, synchronous } = settings;
    const user = parameters[NAME] ?? '';
    const inFile = readSetting(before ?? '', NAME) ?? '';
    if (!synchronous && role === 'standby') this.#forget(false);
    const owned = synchronous || (this.#owned ?? inFile !== user);
    if (!owned || (role === 'primary' && before === null)) return parameters;
    this.#owned = true;
    // A power failure may leave the file empty. The names are then unknown, so no standby may confirm commits
    // until the leader sets them.
    const emptied = before !== null && /^[\s\0]*$/.test(before);
    // A standby gets the placeholder, so that commits wait from the start however it is promoted: PostgreSQL may
    // be slow to apply a change from empty to non-empty, but not one between names.
    const value = this.#names ?? (role === 'standby' || emptied ? `"${PLACEHOLDER}"` : inFile);
    // Record this now: after any reload, the server shows the names although commits may not wait yet.
    if (role === 'primary' && inFile === '' && value !== '') this.first = { checkpoint: null };
    const kept: Record<string, string> = { restart_after_crash: 'off', ...parameters };
    kept[NAME] = value;
    return kept;
  }

  /** Forgets the names that were set for the primary. */
  startsAsStandby(): void {
    this.#names = null;
  }

  #forget(owned: boolean): void {
    this.#names = null;
    this.#owned = owned;
  }
}
