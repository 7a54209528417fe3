/*
 * The record of several disks (internal/node/disks): no start uses a copy of the metadata that lacks an
 * acknowledged write (I26).
 *
 * A process starts with any subset of the disks, changes the record, acknowledges writes, and may
 * crash at any point, also when a record has reached only some disks. Sets of disks are bit masks.
 * Starts that an operator forces with disks.lost are outside of the promise, and of the model.
 *
 * Each MUTATE_ name removes one rule, and must break I26. Each REACH_ name is a state that the search
 * must find.
 */

#ifndef DISKS
#define DISKS 3
#endif
#ifndef STARTS
#define STARTS 4
#endif
#ifndef CHANGES
#define CHANGES 3 /* of the record, in all */
#endif

#define ALL ((1 << DISKS) - 1)
#define BIT(d) (1 << (d))
#define HAS(set, d) (((set) >> (d)) & 1)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3))
#define EPOCH 8 /* a generation is EPOCH * epoch + change */

/* The file DISKS of each disk. */
byte reserved[DISKS];
byte generation[DISKS];
byte sound[DISKS] = ALL;
byte current[DISKS] = 3;

byte complete = 3; /* the copies that have every acknowledged write */

/* The process. */
byte gen, snd, cur; /* its record */
byte using;         /* the copies that it writes to */
byte present;
byte starts, changes;
byte d, some, next_snd, next_cur;

/* Any subset of a set. */
inline choose(set) {
	some = 0;
	for (d : 0 .. DISKS - 1) {
		if
		:: HAS(set, d) -> some = some | BIT(d)
		:: true
		fi
	}
}

inline write_record(to_sound, to_current) {
	for (d : 0 .. DISKS - 1) {
		if
		:: HAS(some, d) -> generation[d] = gen; sound[d] = to_sound; current[d] = to_current
		:: else
		fi
	}
}

inline crash() {
	gen = 0; snd = 0; cur = 0; using = 0; present = 0; d = 0; some = 0; next_snd = 0; next_cur = 0;
	goto start
}

active proctype process() {
	bool I26, never_reached;
start:
	atomic {
		/* Take the highest record. Of two with the same generation, take either. */
		choose(ALL);
		present = some;
		for (d : 0 .. DISKS - 1) {
			if
			:: HAS(present, d) && generation[d] >= gen -> gen = generation[d]; snd = sound[d]; cur = current[d]
			:: !HAS(present, d) || generation[d] < gen || generation[d] == gen && snd != 0
			fi
		}
		if
#ifdef MUTATE_START_WITH_HALF
		:: present != 0 && 2 * COUNT(present & snd) >= COUNT(snd)
#else
		:: 2 * COUNT(present & snd) > COUNT(snd)
#endif
		:: else -> crash() /* refused, and nothing was written */
		fi;
		I26 = (cur & ~complete) == 0;
		assert(I26);
		I26 = false;
		if
		:: starts + 1 == STARTS -> crash() /* the last start is only checked */
		:: else -> starts++
		fi;

#ifdef MUTATE_NO_RESERVATION
		gen = gen + 2; /* above a record that was half written, but not above another start's */
#else
		gen = gen / EPOCH;
		for (d : 0 .. DISKS - 1) {
			if
			:: HAS(present, d) && reserved[d] > gen -> gen = reserved[d]
			:: else
			fi
		}
		gen++;
		choose(present & snd);
		for (d : 0 .. DISKS - 1) {
			if
			:: HAS(some, d) -> reserved[d] = gen
			:: else
			fi
		}
		if
		:: 2 * COUNT(some) > COUNT(snd)
#ifdef MUTATE_START_WITH_HALF
		:: 2 * COUNT(some) == COUNT(snd)
#endif
		:: else -> crash()
		fi;
		gen = gen * EPOCH;
#endif

		choose(present);
		write_record(snd, cur);
		if
#ifdef MUTATE_START_WITH_HALF
		:: 2 * COUNT(some & snd) >= COUNT(snd)
#else
		:: 2 * COUNT(some & snd) > COUNT(snd)
#endif
		:: else -> crash()
		fi;
		using = cur; present = 0; d = 0; some = 0
	}

	/* Disks fail and come back at any time, so a record reaches any subset of them. */
	do
	:: atomic { crash() }
	:: atomic { /* A write is acknowledged. */
		complete = complete & using;
#ifdef REACH_RENEWED
		never_reached = !(starts > 1 && (using & 3) == 0);
		assert(never_reached)
#endif
	}
#ifdef MUTATE_ACKNOWLEDGE_BEFORE_DROP
	:: atomic { using == 3 -> using = 1 }
#endif
	:: atomic {
		changes < CHANGES -> changes++;
		next_snd = snd; next_cur = cur;
		select (d : 0 .. DISKS - 1);
		if
		:: HAS(cur, d) && cur != BIT(d) -> next_cur = cur & ~BIT(d) /* drop a copy */
		:: !HAS(cur, d) -> /* renew one; writes wait */
#ifdef MUTATE_CURRENT_BEFORE_COPY
#else
			complete = complete | BIT(d);
#endif
			next_cur = cur | BIT(d)
		:: snd != BIT(d) -> next_snd = snd ^ BIT(d) /* a disk has failed, or is back */
#ifdef MUTATE_SEVERAL_DISKS_AT_ONCE
		:: next_snd = BIT(d)
#endif
		:: else
		fi;
		gen++;
		choose(ALL);
		write_record(next_snd, next_cur);
		if
#ifdef MUTATE_ONE_DISK_COUNTS
		:: (some & snd) != 0
#else
		:: 2 * COUNT(some & snd) >= COUNT(snd)
#endif
		:: else -> crash()
		fi;
		snd = next_snd; cur = next_cur; using = cur;
		d = 0; some = 0; next_snd = 0; next_cur = 0
	}
	od
}
