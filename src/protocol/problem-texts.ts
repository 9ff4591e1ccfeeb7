/** Entries of `ClusterStatus.problems` that `tenurectl doctor` recognizes. Each follows `<member>: `. */
export const NO_REMOTE_STREAM = 'the standby leader is not streaming from the remote cluster';
export const UNUSABLE_LOGICAL_SLOT = 'permanent logical slot';
/** Follows `logical slot <name> `. */
export const SLOT_WAS_LOST = 'was lost when the primary changed';
export const NO_REPORT_YET = 'its daemon has not answered yet';
export const ARCHIVE_COMMAND = 'WAL archive';
export const COMMITS_WAIT = 'commits wait for this standby';

/** Ends a problem of tenure-machine that passes by itself, so `edit-config` keeps waiting. */
export const NOT_APPLIED_YET = 'has not applied the change yet';

/** Ends the reason of a REST request whose write etcd has not answered. */
export const WRITE_UNCONFIRMED = 'the write may still take effect';

/** Begins the reason why a pooler was not examined, if the pooler is not at fault. */
export const OWN_SERVER_FAILED = 'the daemon could not query its own PostgreSQL';
