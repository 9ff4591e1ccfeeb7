/** What the daemons add to a health check to examine the links between them. */

/** In the leader's answer to a standby's probe: commits are held up, so the standby is to try its links. */
export const COMMITS_HELD_HEADER = 'tenure-commits-held';

/** The answer is large, and has no meaning. */
export const PADDING_PATH = '/health?padding';
