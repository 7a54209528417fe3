/* Moves and rebuilds of one slot of an erasure-coded pool, as the comment of coordinator/rebalance describes them. move.pml has the
 * same for replicas, with the epochs that volumes know; .ci/model checks both, with their mutations and states.
 *
 * There is one write of one 2+2 stripe. Its slot 0 moves among three volumes, MOVES times. The three siblings stay on volumes of their
 * own, which can be down. LOSSES disks are lost for good, and are out from then on. With RESTORE, the first shard table comes back once.
 *
 * After every step:
 *   I23      A stripe was published with all four pieces on the members of their slots.
 *   whole    A living member that lacks the piece of a readable stripe has a missing row (unless a restore has dropped the rows).
 *   kept     No volume forgets the last copy of a published piece.
 *   patient  A move gives a piece up only if the volumes that are not lost cannot provide it.
 */

#ifndef MOVES
#define MOVES 2
#endif
#ifndef LOSSES
#define LOSSES 3
#endif

#define K 2
#define SIZE(s) (((s) & 1) + (((s) >> 1) & 1) + (((s) >> 2) & 1))
#define SOME(set, x) if :: (set) & 1 -> x = 1 :: (set) & 2 -> x = 2 :: (set) & 4 -> x = 4 fi

/* The slot's row; sets of volumes. */
byte member = 1;
byte joining = 0;
byte left = 0;                 /* former members that keep their pieces */
byte moves = 0;
byte missing = 0;              /* volumes with a missing row */
bool restored = false;

/* The volumes of the slot, and those of the siblings. */
byte pieces = 0;
byte dead = 0;
byte siblings = 0;             /* that have their piece */
byte sibdown = 0;
byte sibdead = 0;
byte losses = 0;

/* The mover. */
bool listed = false;
bool seen = false;             /* a list had the stripe */
bool copied = false;

/* The gateway. What a volume has confirmed counts even if the disk is lost afterwards. */
byte acked = 0;
byte sibacked = 0;
bool published = false;
bool old = false;              /* the horizon has passed the write */

bool I23 = true;
bool whole = true;
bool kept = true;
bool patient = true;
bool never_reached = true;
bool rebuilt = false;
byte v = 0;                    /* within a step */

#define ANSWER  (7 & ~sibdown & ~sibdead)
#define SILENT  (sibdown & ~sibdead)
#define SOURCE  (pieces & (member | left))
#define MEMBER_COMPLETE (!(member & dead) && !(member & missing))

#ifdef MUTATE_PARTIAL_STRIPE
#define STRIPE (SIZE(sibacked) >= K)
#else
#define STRIPE (sibacked == 7)
#endif
/* A slot flips in spite of missing rows, so a write during the move needs the joining volume. */
#ifdef MUTATE_JOINING_NOT_ASKED
#define ASKED member
#else
#define ASKED (member | joining)
#endif
#ifdef MUTATE_NO_SIBLING_LISTS
#define LISTS (pieces & member)
#else
#define LISTS ((pieces & member) || (siblings & ANSWER))
#endif
#ifdef MUTATE_FEW_LISTS
#define ENOUGH true
#else
#define ENOUGH (MEMBER_COMPLETE || SIZE(ANSWER) >= K || !SILENT)
#endif
#ifdef MUTATE_GIVE_UP_EARLY
#define HOPELESS true
#else
#define HOPELESS (!SILENT)
#endif
#ifdef MUTATE_FORGET_UNCHECKED
#define RESTORE
#define HELD true
#else
#define HELD (pieces & member)
#endif

#ifdef REACH_REBUILT            /* the member was lost, and the new one has decoded the piece */
#define REACHED (rebuilt && !joining && (pieces & member) && (dead & 1))
#elif defined(REACH_GIVEN_UP)   /* a move has ended without a piece that nobody has */
#define REACHED (published && !joining && moves > 0 && (member & missing) && member != 1)
#elif defined(REACH_STRANGER)   /* after a restore, only a volume that is not in the row has the piece */
#define RESTORE
#define REACHED (restored && pieces && !SOURCE)
#else
#define REACHED false
#endif

#define CHECK \
    v = 0; \
    whole = !published || restored || SIZE(siblings) < K || (member & (pieces | missing | dead)); \
    never_reached = !(REACHED); \
    assert(I23); assert(whole); assert(kept); assert(patient); assert(never_reached);

active proctype world()
{
end:
    do
    /* ---- the write; its table may be of any age, but Apply counts by the present row */
    :: atomic { !published && (7 & ~acked & ~dead) -> SOME(7 & ~acked & ~dead, v); pieces = pieces | v; acked = acked | v; CHECK }
    :: atomic { !published && (ANSWER & ~sibacked) -> SOME(ANSWER & ~sibacked, v); siblings = siblings | v; sibacked = sibacked | v; CHECK }
    :: atomic { !published && !old && (ASKED & ~acked) == 0 && STRIPE ->
        I23 = (member & (pieces | dead)) && (siblings | sibdead) == 7;
        published = true; acked = 0; sibacked = 0; CHECK }
    :: atomic { !old -> old = true; CHECK }

    /* ---- failures */
    :: atomic { losses < LOSSES && (7 & ~dead) -> SOME(7 & ~dead, v); dead = dead | v; pieces = pieces & ~v; losses++; CHECK }
    :: atomic { losses < LOSSES && (7 & ~sibdead) -> SOME(7 & ~sibdead, v); sibdead = sibdead | v; siblings = siblings & ~v; losses++; CHECK }
    :: atomic { true -> SOME(7, v); sibdown = sibdown ^ v; CHECK }
#ifdef RESTORE
    :: atomic { published && !restored && !joining -> restored = true; member = 1; left = 0; missing = 0; CHECK }
#endif

    /* ---- repair: from any volume, or from k siblings */
    :: atomic { published && (member & ~pieces & ~dead) && (pieces || SIZE(siblings & ANSWER) >= K) ->
        pieces = pieces | member; missing = missing & ~member; CHECK }

    /* ---- the move */
    :: atomic { !joining && moves < MOVES && (7 & ~member & ~dead) ->
        SOME(7 & ~member & ~dead, v);
        joining = v; left = left & ~v; moves++; CHECK }
    :: atomic { joining && !listed && ENOUGH -> listed = true; seen = LISTS; CHECK }
    :: atomic { joining && listed && !copied && !(joining & dead) ->
        if
        :: !seen || !published -> copied = true /* what is undecided may be copied or not */
        :: seen && (SOURCE || (pieces & joining)) -> pieces = pieces | joining; copied = true
        :: seen && !SOURCE && SIZE(siblings & ANSWER) >= K -> pieces = pieces | joining; copied = true; rebuilt = published
        :: seen && published && !SOURCE && !(pieces & joining) && SIZE(siblings & ANSWER) < K ->
            if
            :: HOPELESS -> patient = SIZE(siblings) < K; missing = missing | joining; copied = true
            :: else -> listed = false; seen = false /* it is tried again */
            fi
        fi; CHECK }
    :: atomic { joining && copied -> /* flip */
        left = left | member; member = joining; missing = missing & member; joining = 0;
        listed = false; seen = false; copied = false; CHECK }
    :: atomic { joining -> /* cancel */
        missing = missing & ~joining; joining = 0; listed = false; seen = false; copied = false; CHECK }
    :: atomic { !joining && left && !(member & missing) -> SOME(left, v); left = left & ~v; CHECK } /* release, also an early one */

    /* ---- a volume that is not in the row forgets a piece whose write is decided */
    :: atomic { (pieces & ~(member | joining | left)) && (old || published) && HELD ->
        SOME(pieces & ~(member | joining | left), v);
        pieces = pieces & ~v; kept = !published || pieces != 0; CHECK }
    od
}
