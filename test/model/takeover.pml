/*
 * A takeover from the leader A by one of the standbys 0 and 1 (docs/contributing/simulation.md).
 * There is no clock: a standby may suspect A at any time, and A never learns that it was replaced.
 * Define QUORUM_MODE as 0 or 1, and optionally BUG as one of the names below.
 */
/* A standby votes while its WAL receiver runs. */
#define NO_CUT          1
/* The receiver is stopped, but primary_conninfo stays. */
#define CUT_NOT_ON_DISK 2
/* The vote is one unconditional put, which can arrive after its withdrawal. */
#define NO_INTENT       3
/* A daemon follows the leader although its vote exists. */
#define NO_HOLD         4
/* A vote reports less WAL than the standby has flushed. */
#define LOW_LSN         5
/* The winner's transaction does not compare the votes. */
#define NO_VOTE_COMPARE 6
/* The winner's transaction does not compare /sync. */
#define NO_SYNC_COMPARE 7
/* `quorum` votes suffice instead of `quorum + 1`. */
#define TOO_FEW_VOTES   8
/* The vote of a standby outside /sync counts. */
#define OUTSIDER_COUNTS 9
/* A voter fetches missing WAL from the old primary. */
#define FORWARD_FROM_A  10
/* A candidate counts the source's LSN as its own before the WAL has arrived. */
#define EARLY_ACQUIRE   11
#ifndef BUG
#define BUG 0
#endif

/* One commit stands for any: all that matters about a WAL position is whether it includes that commit. */
#ifndef COMMITS
#define COMMITS 1
#endif
#define A       2
/* A vote key holds an LSN from 0 to COMMITS, or one of these. */
#define INTENT  8
#define NONE    9

/* Sets of standbys are bit masks. */
#define BOTH         3
#define ONLY(v)      (1 << (v))
#define SIZE(set)    (((set) & 1) + ((set) >> 1))
#define HOLDERS(lsn) ((flushed[0] >= (lsn)) + 2 * (flushed[1] >= (lsn)))
#define CONFIRMERS(lsn) ((confirmed[0] >= (lsn)) + 2 * (confirmed[1] >= (lsn)))
#define CAST(lsn)    ((vote[0] <= (lsn)) + 2 * (vote[1] <= (lsn)))
/* Any standby may vote, but only the votes of the members of /sync count. */
#define VOTES(lsn)   ((BUG == OUTSIDER_COUNTS -> BOTH : voters) & CAST(lsn))
#define OTHER        (1 - me)
#define OWN_LSN      (BUG == EARLY_ACQUIRE && conninfo[me] == PEER -> flushed[OTHER] : flushed[me])
/* `keeps` of src/core/sync/quorum.ts: ANY k (set) upholds a /sync with these voters and this quorum. */
#define KEEPS(set, k, vs, q) ((vs) == 0 || SIZE(vs) - (k) + SIZE((set) & ~(vs)) <= (q))

/* etcd. After a takeover, `voters` and `quorum` stay as A last wrote them. */
byte leader = A;
byte voters, quorum;
byte vote[2] = NONE;

/* A's PostgreSQL: synchronous_standby_names is ANY count (names), since the LSN namesSince. */
byte written, acknowledged;
byte names, count, namesSince;

/* The standbys' PostgreSQL: where the file on disk and the walreceiver point, and what it has told A. */
#define NOBODY 0
#define PEER   1
byte flushed[2], confirmed[2];
byte conninfo[2] = A;
byte receiver[2];

/*
 * Transactions on their way to etcd, which outlive their sender. Revisions are not stored: a write
 * cancels the transactions that compare the revision of its key.
 */
byte sentVote[2] = NONE;
byte sentAcquire[2];      /* the set of votes that it counted */
bool intentUnchanged[2];

inline putVote(v, value) {
  vote[v] = value;
  intentUnchanged[v] = false;
#if BUG != NO_INTENT
  sentVote[v] = NONE;
#endif
#if BUG != NO_VOTE_COMPARE
  sentAcquire[0] = (sentAcquire[0] & ONLY(v) -> 0 : sentAcquire[0]);
  sentAcquire[1] = (sentAcquire[1] & ONLY(v) -> 0 : sentAcquire[1]);
#endif
}

inline setNames(set, k) {
  d_step { KEEPS(set, k, voters, quorum) -> names = set; count = k; namesSince = written }
}

/* The guard is `mayPromise` of src/core/sync/quorum.ts. */
inline writeSync(vs, q) {
  d_step {
    leader == A && (vs == 0 || q - SIZE(vs & ~voters) >= quorum ||
      (KEEPS(names, count, vs, q) && SIZE(vs & ~CONFIRMERS(namesSince)) <= q)) ->
    voters = vs;
    quorum = q;
#if BUG != NO_SYNC_COMPARE
    sentAcquire[0] = 0;
    sentAcquire[1] = 0;
#endif
  }
}

/* A's WAL and settings are on disk, so its crash and restart is a pause of this process. */
proctype primary() {
  do
  :: d_step { written < COMMITS -> written++ }
  /* No connection is needed: a confirmation may have been in transit. */
  :: d_step {
       acknowledged < written && SIZE(names & CONFIRMERS(acknowledged + 1)) >= count -> acknowledged++
     }
#ifndef FIXED_SYNC
  :: setNames(0, 0)
  :: setNames(ONLY(0), 1)
  :: setNames(ONLY(1), 1)
  :: setNames(BOTH, 2)
  :: writeSync(0, 0)
  :: writeSync(ONLY(0), 0)
  :: writeSync(ONLY(1), 0)
  :: writeSync(BOTH, 0)
#if QUORUM_MODE
  :: setNames(BOTH, 1)
  :: writeSync(BOTH, 1)
#endif
#endif
  od
}

proctype standby(byte me) {
  do
  /* A standby that reconnects also confirms what it got from the other one. */
  :: d_step { receiver[me] == A && leader != me -> flushed[me] = flushed[me] + (flushed[me] < written); confirmed[me] = flushed[me] }
  :: d_step { receiver[me] == PEER && leader != me && flushed[me] < flushed[OTHER] -> flushed[me]++ }
  :: receiver[me] = NOBODY        /* crash, or lost connection */
  :: receiver[me] = conninfo[me]  /* restart, or reconnect */
  od
}

mtype = { idle, following, forwarding, voting, cutting, readingLsn };

proctype daemon(byte me) {
  mtype step = idle;
  do
  /* Crash and restart, or a failed step. */
  :: d_step { step = idle; intentUnchanged[me] = false }

  /* Follow A, on a read that may be outdated by the time of the step. */
  :: d_step { step == idle && leader == A && (vote[me] == NONE || BUG == NO_HOLD) -> step = following }
  :: d_step { step == following -> conninfo[me] = A; step = idle }

  /* Fast-forward from the other standby, whatever that one does meanwhile. The own vote stays. */
  :: d_step { step == idle && leader == A && vote[me] <= COMMITS -> step = forwarding }
  :: d_step { step == forwarding -> conninfo[me] = (BUG == FORWARD_FROM_A -> A : PEER); step = idle }

  /* Vote. The intent is written in parallel with the cut. */
  :: d_step { step == idle && leader == A -> step = voting }
#if BUG != NO_INTENT
  :: d_step { step != idle && step != following && step != forwarding -> putVote(me, INTENT); intentUnchanged[me] = true }
#endif
  :: d_step { step == voting -> conninfo[me] = (BUG == CUT_NOT_ON_DISK -> A : NOBODY); step = cutting }
  :: d_step { step == cutting && (!receiver[me] || BUG == NO_CUT) -> step = readingLsn }
  :: d_step {
       step == readingLsn && (intentUnchanged[me] || BUG == NO_INTENT) ->
       sentVote[me] = (BUG == LOW_LSN -> 0 : flushed[me]);
       intentUnchanged[me] = false;
       step = idle
     }

  /* Acquire the leader key. The winner need not be in /sync. */
  :: d_step {
       step == idle && leader == A && voters != 0 && (CAST(flushed[me]) & ONLY(me)) &&
       SIZE(VOTES(OWN_LSN)) + (BUG == TOO_FEW_VOTES) > quorum ->
       sentAcquire[me] = VOTES(OWN_LSN) | ONLY(me)
     }
  od
}

/* What etcd does, after any delay, with the requests of one member. */
proctype etcd(byte me) {
  do
  :: d_step { putVote(me, NONE) }    /* withdrawal, lease expiry, or deletion by the winner */
  :: d_step { putVote(me, INTENT) }  /* the intent of an earlier attempt */
  :: d_step { sentVote[me] != NONE -> putVote(me, sentVote[me]); sentVote[me] = NONE }
  :: d_step { sentAcquire[me] && leader == A -> leader = me; sentAcquire[0] = 0; sentAcquire[1] = 0 }
  od
}

init {
  atomic {
#ifdef FIXED_SYNC
    /* Shortens the search for a bug that needs no change of /sync. */
    voters = BOTH; quorum = QUORUM_MODE; names = BOTH; count = 2 - QUORUM_MODE;
#endif
    run primary();
    run standby(0); run daemon(0); run etcd(0);
    run standby(1); run daemon(1); run etcd(1)
  }
}

/* Checked in every state, so commits that A acknowledges after the takeover count too. */
active proctype invariants() {
  do
  :: d_step {
       assert(leader == A || flushed[leader] >= acknowledged);
       /* /sync is true. The winner's /sync has the same members and quorum. */
       assert(SIZE(voters & ~HOLDERS(acknowledged)) <= quorum);
#ifdef FIND_TAKEOVER
       /* Must fail, or the assertions above would hold for lack of takeovers. */
       assert(leader == A || acknowledged < COMMITS || quorum != QUORUM_MODE);
#endif
#ifdef FIND_FAST_FORWARD
       /* Must fail: the winner got an acknowledged commit from the other standby. */
       assert(leader == A || confirmed[leader] >= acknowledged);
#endif
     }
  od
}
