/** The configurations that are tried. */

export const MODES = ['asynchronous', 'synchronous', 'quorum', 'failsafe'] as const;
export type Mode = (typeof MODES)[number];

/** Bytes a replica may be behind the last published position and still lead (`maximum_lag_on_failover`). */
export const MAXIMUM_LAG = 1_048_576;

/** What each changes in the settings of `tenurectl init`. */
export const MODE_SETTINGS: Readonly<Record<Mode, Readonly<Record<string, unknown>>>> = {
  asynchronous: { synchronous_mode: 'off', failsafe_mode: undefined },
  synchronous: { synchronous_mode: true, failsafe_mode: undefined },
  quorum: { synchronous_mode: 'quorum' },
  failsafe: { synchronous_mode: 'off', failsafe_mode: true },
};

/** No acknowledged write may be lost: promise P1 of docs/design/guarantees.md. */
export const isSynchronous = (mode: Mode): mode is 'synchronous' | 'quorum' =>
  mode === 'synchronous' || mode === 'quorum';
