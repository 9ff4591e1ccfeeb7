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
