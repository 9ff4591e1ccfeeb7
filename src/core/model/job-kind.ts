export type JobKind =
  | 'bootstrap'
  | 'clone'
  | 'rewind'
  | 'start'
  | 'stop'
  | 'promote'
  | 'handover'
  | 'restart'
  | 'reinitialize';

const ROUTINE_JOBS: readonly JobKind[] = ['start', 'restart', 'rewind', 'handover', 'promote'];

/** Whether the job is part of an ordinary restart or switchover, after which the member serves again. */
export const isRoutineJob = (kind: string | undefined): boolean =>
  ROUTINE_JOBS.some((one) => one === kind);
