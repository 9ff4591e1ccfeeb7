/*
 * Elections whose winners may fail to promote and release the leader key (docs/contributing/simulation.md).
 * Any member may win next, also a former primary. A promotion that seemed to fail may have succeeded.
 * Optionally define BUG as one of the names below.
 */
/* A winner promotes before it has set synchronous_standby_names: a commit is lost. */
#define NO_NAMES       1
/* The former primary returns whatever /sync says: a commit is lost. */
#define NO_VOTES       2
/* A winner from outside /sync lists only itself: no member can follow it if it is lost. */
#define FORGET_MEMBERS 3
#ifndef BUG
#define BUG 0
#endif

#define COMMITS   2
#define ELECTIONS 3
#define NOBODY    3

/* Sets of members and of commits are bit masks. */
#define ONLY(n)        (1 << (n))
#define SIZE(set)      (((set) & 1) + ((set) >> 1 & 1) + ((set) >> 2))
#define HAS(n, set)    ((wal[n] & (set)) == (set))
#define HOLDERS(set)   (HAS(0, set) + 2 * HAS(1, set) + 4 * HAS(2, set))
#define POSITION(n)    (4 * timeline[n] + wal[n])
#define CONFIRMS(n)    (timeline[n] == timeline[me] && HAS(n, wal[me]))
#define CONFIRMERS     (CONFIRMS(0) + 2 * CONFIRMS(1) + 4 * CONFIRMS(2))
#define VOTE(n)        (role[n] == standby && POSITION(n) <= POSITION(me))
#define VOTES          (listed & (VOTE(0) + 2 * VOTE(1) + 4 * VOTE(2)))

mtype = { standby, requested, primary, lost };

/* etcd. `listed` is the leader of /sync with its standbys. */
byte leader = 0, syncLeader = 0, listed, quorum;
byte reserved, elections;

mtype role[3] = standby;
byte wal[3], timeline[3];
/* synchronous_standby_names is ANY count (names). */
byte names[3], count[3];
bool namesSet;
byte written, acknowledged;
/* The first winner, if it was outside /sync and no other election has followed. */
byte outsider = NOBODY;

inline setNames() {
  names[me] = listed & ~ONLY(me);
  count[me] = SIZE(names[me]) - quorum
}

proctype member(byte me) {
end:
  do
  :: d_step { role[me] == primary && written < COMMITS -> wal[me] = wal[me] | ONLY(written); written++ }
  :: d_step {
       role[me] == primary && SIZE(names[me] & CONFIRMERS) >= count[me] -> acknowledged = acknowledged | wal[me]
     }
  /* The primary continues alone. Other changes of /sync are in takeover.pml. */
  :: d_step { role[me] == primary && leader == me -> listed = ONLY(me); quorum = 0; setNames() }
  /* Streaming, after a rewind if necessary. */
  :: d_step {
       role[me] == standby && leader != NOBODY && role[leader] == primary ->
       wal[me] = wal[leader]; timeline[me] = timeline[leader]
     }

  /* The election. `inheritedGuarantee` of src/core/sync/quorum.ts adds the winner to /sync and removes no member. */
  :: d_step {
       leader == NOBODY && role[me] == standby && elections < ELECTIONS &&
       (syncLeader == me || SIZE(VOTES) > quorum || (BUG == NO_VOTES && me == 0)) ->
       assert(HAS(me, acknowledged));
#ifdef FIND_RETURN
       /* Must fail: the former primary wins after the loss of a winner from outside /sync. */
       assert(me != 0 || outsider == NOBODY || role[outsider] != lost || acknowledged == 0);
#endif
       outsider = (elections > 0 || (listed & ONLY(me)) -> NOBODY : me);
       if
       :: BUG == FORGET_MEMBERS && !(listed & ONLY(me)) -> listed = 0; quorum = 0
       :: else
       fi;
       listed = listed | ONLY(me); leader = me; syncLeader = me;
       elections++; reserved++; namesSet = false
     }
  :: d_step { leader == me && role[me] == standby -> setNames(); namesSet = true }
  :: d_step { leader == me && role[me] == standby && (namesSet || BUG == NO_NAMES) -> role[me] = requested }
  :: d_step { role[me] == requested -> role[me] = primary; timeline[me] = reserved }

  /* The leader kills PostgreSQL, which starts again as a standby, and releases the key. */
  :: d_step { leader == me -> role[me] = standby; leader = NOBODY }
  :: d_step { leader == me -> role[me] = lost; leader = NOBODY }
  od
}

init {
  byte me = 0;
  atomic {
    if
    :: listed = 3
    :: listed = 7
    :: listed = 7; quorum = 1
    fi;
    role[0] = primary;
    setNames();
    run member(0); run member(1); run member(2)
  }
}

active proctype invariants() {
  do
  :: assert(leader == NOBODY || HAS(leader, acknowledged))
  od
}
