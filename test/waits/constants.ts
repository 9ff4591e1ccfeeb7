/** Short times in the source, and what they are for. Who adds one says so here. */

/** Constants of less than a second, file by file: what they are for. */
export const SHORT_CONSTANTS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'src/handover.ts': {
    ASK_EVERY_MS: 'see WAITS',
    PREFERENCE_MS: 'deadline for a candidate of a higher priority',
  },
  'src/kept-sync.ts': { KEPT_AFTER_MS: 'see WAITS' },
  'src/lease.ts': {
    RETRY_MS: 'pause after a failed renewal, bounded by the deadline of the lease',
  },
  'src/log.ts': { FLUSH_MS: 'deadline for the last lines' },
  'src/observe.ts': {
    VANISHED_MS: 'deadline for the answers of members whose keys are gone',
    DESPITE_NEWS_MS: 'deadline for the answer of a leader',
  },
  'src/loop.ts': { AFTER_FAILURE_MS: 'see WAKE_UPS', HURRIED_MS: 'see WAITS' },
  'src/fence/guard-keeper.ts': {
    CONFIRM_LOOK_MS: 'see WAITS',
    DIRECTORY_MS: 'deadline for one look at the data directory',
    LOOK_MS: 'see WAITS',
  },
  'src/fence/fence.ts': { LOOK_MS: 'see WAITS' },
  'src/fence/self-fence.ts': {
    AGAIN_MS: 'pause after a last stage that could not be carried out, bounded by the next proof',
  },
  'src/runtime.ts': {
    SETTLED_MS: 'see WAITS',
  },
  'src/api/checks.ts': { HOLD_MS: 'the longest that an answer is held' },
  'src/api/facts.ts': { FRESH_MS: 'deadline for a fresh look' },
  'src/api/server.ts': {
    CLOSE_GRACE_MS: 'deadline for connections at the end',
  },
  'src/core/campaigning.ts': { SOON_MS: 'see WAKE_UPS', PROMISE_MS: 'see WAKE_UPS' },
  'src/core/starting.ts': { SOON_MS: 'see WAKE_UPS' },
  'src/core/synchronous.ts': {
    SOON_MS: 'see WAKE_UPS',
    WAITING_MS: 'see WAKE_UPS, lead.steady: while commits wait',
    WATCH_MS: 'see WAKE_UPS, lead.steady',
  },
  'src/core/silence.ts': { SILENT_LOOK_MS: 'see WAKE_UPS' },
  'src/core/unfit.ts': { SOON_MS: 'see WAKE_UPS' },
  'src/core/watchdog.ts': {
    SETTING_MS: 'arithmetic of a deadline',
    ROOM_MS: 'arithmetic of a deadline',
  },
  'src/core/withdrawing.ts': { SOON_MS: 'see WAKE_UPS' },
  'src/postgres/synchronous.ts': { LOOK_MS: 'see WAITS' },
  'src/core/emptied-store.ts': { SOON_MS: 'see WAKE_UPS' },
  'src/core/following.ts': { SOON_MS: 'see WAKE_UPS' },
  'src/core/handing.ts': { SOON_MS: 'see WAKE_UPS' },
  'src/core/joining.ts': { SOON_MS: 'see WAKE_UPS' },
  'src/core/leading.ts': { SOON_MS: 'see WAKE_UPS' },
  'src/core/leaving.ts': { SOON_MS: 'see WAKE_UPS' },
  'src/core/older-data.ts': { SOON_MS: 'see WAKE_UPS' },
  'src/core/promoting.ts': { SOON_MS: 'see WAKE_UPS' },
  'src/core/raising.ts': { SOON_MS: 'see WAKE_UPS' },
  'src/core/requesting.ts': { SOON_MS: 'see WAKE_UPS' },
  'src/core/restored.ts': { SOON_MS: 'see WAKE_UPS' },
  'src/log/writer.ts': { RETRY_MS: 'a full pipe to be read: descriptors of a log give no event' },
  'src/postgres/postgres.ts': { BRIEFLY_MS: 'how long a connection is kept for the next question' },
  'src/postgres/ending.ts': { LOOK_MS: 'see WAITS' },
  'src/postgres/look.ts': { IDENTIFY_MS: 'deadline for one question' },
  'src/postgres/promote.ts': {
    LOOK_MS: 'see WAITS',
    PATIENT_LOOK_MS: 'see WAITS',
    AGAIN_MS: 'when PostgreSQL is asked for the promotion again, doubled each time',
    AGAIN_UNTIL_MS: 'until when it is asked again: the lease was proven for longer',
  },
  'src/postgres/run.ts': { PIPE_GRACE_MS: 'see WAITS' },
  'src/postgres/instance.ts': { GLANCE_MS: 'how long one look at all processes counts' },
  'src/postgres/says-ready.ts': { LOOK_MS: 'see WAITS' },
  'src/postgres/shutdown.ts': { GLANCE_MS: 'deadline for one look' },
  'src/postgres/ready.ts': { FIRST_TRY_MS: 'see WAITS', LAST_TRY_MS: 'see WAITS' },
  'src/postgres/archiving.ts': {
    LOOK_MS: 'deadline for one look, and the time between two, looked at from where stop.ts waits',
  },
  'src/postgres/stop.ts': {
    LOOK_MS: 'see WAITS',
    SENDER_GRACE_MS: 'time for walsenders to deliver the end before they are ended',
    SENDER_TERM_MS: 'time between SIGTERM and SIGQUIT',
  },
  'src/postgres/stuck.ts': {
    AGAIN_MS: 'time between two signals, looked at from where stop.ts waits',
    ASK_MS: 'deadline for one question',
  },
  'src/store/endpoint.ts': { PROBE_MS: 'deadline for one probe' },
  'src/store/endpoints.ts': {
    GRACE_MS: 'added to a deadline',
    LEAST_ATTEMPT_MS: 'less time than this is none',
    PAUSE_MS: 'see WAITS',
    ATTEMPT_MS: 'deadline for one attempt',
  },
  'src/store/etcd-watch.ts': { BACK_OFF_MS: 'see WAITS' },
  'src/store/logins.ts': {
    AGAIN_MS: 'pause after a login that was turned away, doubled each time',
  },
};

/** Timers of Node's own outside src/clock.ts, file by file: how many, and why not the clock's. */
export const BARE_TIMERS: Readonly<Record<string, readonly [count: number, why: string]>> = {
  'src/exchange.ts': [1, 'deadline of one HTTP request, which has no clock'],
  'src/api/server.ts': [1, 'deadline for closing connections at the end'],
  'src/api/turns.ts': [1, 'the next turn of the event loop, once for each request'],
  'src/log/sink.ts': [1, 'deadline for the last lines: the log knows nothing of the agent'],
  'src/log/writer.ts': [2, 'the same deadline, and the pause while a pipe is full'],
};
