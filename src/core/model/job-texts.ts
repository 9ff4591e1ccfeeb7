/** The phases and details of a job that decisions depend on. The decision log stores them, so their values are fixed. */

export const PHASE_STOPPING = 'stopping';
/** Starts every phase in which a clone reads from its source. */
export const PHASE_COPYING = 'copying';
/** Starts every phase in which a rewind reads from its source. */
export const PHASE_REWINDING = 'pg_rewind';

/** Shown instead of a member's name as the source of a clone. */
export const REPOSITORY = 'the backup repository';

/** The detail of a start or restart, by role. */
export const START_DETAIL = { primary: 'as primary', standby: 'as standby' } as const;
/** Precedes the upstream's name in the detail of a start. */
export const STANDBY_OF = `${START_DETAIL.standby} of `;

/** In the detail of a stop: the standby's WAL is to be compared with the leader's. */
export const DIVERGED = 'diverged';
/** In the detail of a stop: the standby did not switch to the leader's timeline. */
export const LOST_ITS_WAY = 'lost its way';
/** In the detail of a stop: the cluster becomes a standby cluster. */
export const DEMOTION = 'cluster demotion';
