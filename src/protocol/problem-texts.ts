/** Entries of `ClusterStatus.problems` that `tenurectl doctor` recognizes. Each follows `<member>: `. */
export const NO_REMOTE_STREAM = 'the standby leader is not streaming from the remote cluster';
export const UNUSABLE_LOGICAL_SLOT = 'permanent logical slot';
export const NO_REPORT_YET = 'its daemon has not answered yet';
