/* A bucket and its standby at two sites, as docs/protocol.md describes them: small enough to be
 * searched whole.
 *
 *   spin -a standby.pml && gcc -O2 -DSAFETY -o pan pan.c && ./pan
 *
 * .ci/model does that; then with each of the mutations below (-DMUTATE_...), which must all be
 * refuted, and with each of the states (-DREACH_...), which must all be found.
 *
 * The world is one process that picks, again and again, any step that is possible. A step is what
 * one Raft entry does, so a crash is a step that is not taken, and running a command again is
 * taking it later. There are
 *
 *   two sites, of which 0 is the primary at first, and one lane;
 *   VERSIONS versions, each of which clients write once and may remove;
 *   FAULTS   requests that are lost, lose their response, or leave a copy in the network, which
 *            arrives at any later time and any number of times;
 *   SWITCHES planned switches, which may be canceled while the site is leaving;
 *   PROMOTES promotions of any site that is not the primary, whatever the other one does;
 *   RESTORES of a site from a backup that was taken at any earlier time.
 *
 * After every step:
 *   I19        A standby that has caught up has the versions of its primary.
 *   one_writer Without a promotion, at most one site accepts writes.
 *   complete   Without a promotion or a restore, the primary has exactly what clients have left.
 *   kept       A version that no client has removed is at one of the sites, or rejoin has saved it.
 * And of each rejoin:
 *   exact      After one promotion of a complete standby, it saves only unacknowledged changes.
 */

#ifndef VERSIONS
#define VERSIONS 2
#endif
#ifndef FAULTS
#define FAULTS 1
#endif
#ifndef SWITCHES
#define SWITCHES 2
#endif
#ifndef PROMOTES
#define PROMOTES 1
#endif
#ifndef RESTORES
#define RESTORES 0
#endif

#define PRIMARY  0
#define LEAVING  1
#define STANDBY  2
#define DIVERGED 3
#define SENDS(r) ((r) == PRIMARY || (r) == LEAVING)
#define MAX(a, b) ((a) > (b) -> (a) : (b))

/* What a site tells the other one of itself. */
typedef Report {
	byte role, term;
	byte token;    /* random in the program: it differs if a term was begun twice */
	bool handover; /* it has given the term to the other site, which has not confirmed that */
	byte behind;   /* not 0: it waits for a walk, and this number names the wait */
	byte caught;   /* the wait of the other site that its own walk has ended */
	bool partial   /* it was promoted without all that the old primary has sent */
}

typedef Site {
	Report is;
	byte heard;   /* the highest term of the other site */
	byte have;    /* set of versions */
	byte pending; /* set of versions with changes that the worker has not delivered */
	byte walking; /* the wait that the walk is for */
	byte number;  /* of the last request; in the program a turn and a number */
	byte laneTerm, laneNumber
}

Site site[2];
Site backup;
byte backupOf = 2; /* 2: there is none */

/* The request and the state that the network still has. */
byte lateTo = 2, lateTerm, lateToken, lateNumber, lateVersion;
bool latePresent;
byte staleTo = 2;
Report stale;

byte faults, switches, promotes, restores, fresh;
byte written; /* how many versions were written */
byte live;    /* set of versions that clients have not removed, and no restore has lost */
byte saved;   /* set of versions that rejoin has listed and saved */
bool I19 = true, one_writer = true, complete = true, kept = true, exact = true, never_reached = true;

byte s, v;
bool ok;
#define me   site[s]
#define peer site[1 - s]

inline copyState(to, from) {
	to.role = from.role; to.term = from.term; to.token = from.token; to.handover = from.handover;
	to.behind = from.behind; to.caught = from.caught; to.partial = from.partial
}

inline copySite(a, b) {
	copyState(a.is, b.is);
	a.heard = b.heard; a.have = b.have; a.pending = b.pending; a.laneTerm = b.laneTerm; a.laneNumber = b.laneNumber
}

/* Site x applies a request about a version, or refuses it. */
inline take(x, rterm, rtoken, rnumber, version, present) {
	ok = site[x].is.role == STANDBY && site[x].is.term == rterm && site[x].is.token == rtoken;
#ifdef MUTATE_NO_TERM_CHECK
	ok = true;
#endif
#ifdef MUTATE_NO_LANE_NUMBERS
#else
	ok = ok && (rterm > site[x].laneTerm || rterm == site[x].laneTerm && rnumber > site[x].laneNumber);
#endif
	if
	:: ok ->
		site[x].laneTerm = rterm; site[x].laneNumber = rnumber;
		site[x].have = (present -> site[x].have | version : site[x].have & ~version)
	:: else
	fi
}

/* Site x learns the state m of the other site. */
inline meet(x, m) {
	site[x].heard = MAX(site[x].heard, m.term);
	if
	:: site[x].is.role == STANDBY && m.handover && m.term == site[x].is.term + 1 ->
		if
#ifdef MUTATE_HANDOVER_TO_RESTORED
		:: true ->
#else
		:: site[x].is.behind != 0
		:: else ->
#endif
			site[x].is.role = PRIMARY; site[x].is.term = m.term; site[x].is.token = m.token;
			site[x].is.handover = false; site[x].is.partial = false; site[x].is.behind = 0
		fi
	:: else ->
		if
		:: m.term > site[x].is.term || m.term == site[x].is.term && m.token != site[x].is.token ->
#ifdef MUTATE_FOLLOW_WITHOUT_REJOIN
			fresh++; site[x].is.behind = fresh; site[x].pending = 0;
			site[x].is.role = STANDBY; site[x].is.term = m.term; site[x].is.token = m.token;
#else
			site[x].is.role = DIVERGED;
#endif
			site[x].is.handover = false
		:: m.term == site[x].is.term && m.token == site[x].is.token ->
			site[x].is.handover = site[x].is.handover && m.role == STANDBY;
			site[x].is.behind = (site[x].is.role == STANDBY && m.caught == site[x].is.behind -> 0 : site[x].is.behind)
		:: else
		fi
	fi
}

inline keepRequest() {
	lateTo = 1 - s; lateTerm = me.is.term; lateToken = me.is.token; lateNumber = me.number;
	lateVersion = v; latePresent = (me.have & v) != 0
}

/* The worker reads a version as it is, and sends that. */
inline send(version) {
	v = version; me.number++;
	if
	:: take(1 - s, me.is.term, me.is.token, me.number, v, (me.have & v) != 0);
		if
		:: ok -> me.pending = me.pending & ~v
		:: ok && faults < FAULTS -> faults++; me.pending = me.pending & ~v; keepRequest()
		:: ok && faults < FAULTS -> faults++
		:: !ok -> me.number-- /* nothing has seen the number; this keeps the search finite */
		fi
	:: faults < FAULTS -> faults++; keepRequest()
	fi
}

inline change(version) { me.pending = me.pending | version }

#define IN_STEP(x) (SENDS(site[x].is.role) && site[x].pending == 0 && site[1 - x].is.role == STANDBY && \
	site[1 - x].is.term == site[x].is.term && site[1 - x].is.token == site[x].is.token && site[1 - x].is.behind == 0)
#define EQUAL(x)    (!IN_STEP(x) || site[0].have == site[1].have)
#define COMPLETE(x) (site[x].is.role != PRIMARY || site[x].have == live)

inline check() {
	I19 = EQUAL(0) && EQUAL(1);
	one_writer = promotes > 0 || site[0].is.role != PRIMARY || site[1].is.role != PRIMARY;
	complete = promotes > 0 || restores > 0 || COMPLETE(0) && COMPLETE(1);
	kept = (live & ~(site[0].have | site[1].have | saved)) == 0;
#ifdef REACH_SWITCHED_BACK
	never_reached = !(promotes == 0 && site[0].is.term == 2 && IN_STEP(0) && site[0].have != 0);
#elif defined(REACH_REJOINED)
	never_reached = !(saved != 0 && IN_STEP(1) && site[1].have != 0);
#elif defined(REACH_TWO_PRIMARIES)
	never_reached = !(site[0].is.role == PRIMARY && site[1].is.role == PRIMARY);
#endif
	assert(I19); assert(one_writer); assert(complete); assert(kept); assert(exact); assert(never_reached);
	s = 0; v = 0; ok = false
}

active proctype world() {
	site[1].is.role = STANDBY;
end:	do
	:: atomic {
		if :: s = 0 :: s = 1 fi;
		if
		/* Clients. */
#ifdef MUTATE_WRITE_WHILE_DIVERGED
		:: me.is.role == DIVERGED && written < VERSIONS ->
			v = 1 << written; written++; me.have = me.have | v; live = live | v
#endif
		:: me.is.role == PRIMARY && written < VERSIONS ->
			v = 1 << written; written++; me.have = me.have | v; live = live | v; change(v)
		:: me.is.role == PRIMARY && (me.have & 1) -> me.have = me.have & ~1; live = live & ~1; change(1)

		/* The worker. */
		:: SENDS(me.is.role) && (me.pending & 1) -> send(1)
		:: SENDS(me.is.role) && (me.pending & 2) -> send(2)
		:: meet(1 - s, me.is)
		:: faults < FAULTS -> faults++; staleTo = 1 - s; copyState(stale, me.is)
		:: SENDS(me.is.role) && peer.is.role == STANDBY && peer.is.term == me.is.term && peer.is.token == me.is.token &&
				peer.is.behind != 0 && peer.is.behind != me.walking ->
			me.walking = peer.is.behind; me.pending = me.pending | (me.have ^ peer.have)
		:: SENDS(me.is.role) && me.pending == 0 -> me.is.caught = me.walking

		/* The network. */
		:: lateTo == s -> take(s, lateTerm, lateToken, lateNumber, lateVersion, latePresent)
		:: staleTo == s -> meet(s, stale)

		/* minikv replicate switch. */
		:: me.is.role == PRIMARY && switches < SWITCHES -> switches++; me.is.role = LEAVING
		:: me.is.role == LEAVING -> me.is.role = PRIMARY
#ifdef MUTATE_HANDOVER_UNDRAINED
		:: me.is.role == LEAVING ->
#else
		:: me.is.role == LEAVING && IN_STEP(s) ->
#endif
			fresh++; me.is.term++; me.is.token = fresh; me.is.handover = true; me.is.partial = false;
#ifdef MUTATE_HANDOVER_FIRST
			peer.is.role = PRIMARY; me.is.role = PRIMARY
#else
			me.is.role = STANDBY
#endif

		/* minikv replicate promote, with --force where that is needed. */
		:: !SENDS(me.is.role) && promotes < PROMOTES ->
			promotes++; fresh++;
			me.is.partial = me.is.role == DIVERGED || me.is.behind != 0;
#ifdef MUTATE_FORGET_PARTIAL
			me.is.partial = false;
#endif
			v = MAX(me.is.term, me.heard) + 1;
			me.is.term = (v % 2 == s -> v : v + 1);
			me.is.role = PRIMARY; me.is.handover = false; me.is.behind = 0;
#ifdef MUTATE_NO_TOKEN
#else
			me.is.token = fresh
#endif

		/* minikv replicate rejoin. What only this site has is saved, unless the other site surely had it. */
		:: me.is.role == DIVERGED && peer.is.role == PRIMARY && peer.is.term >= me.is.term ->
			v = me.have & ~peer.have;
			if
			:: peer.is.term == me.is.term + 1 && !peer.is.partial && !me.is.partial -> v = v & me.pending
			:: else
			fi;
			exact = restores > 0 || promotes > 1 || switches > 0 || (v & ~me.pending) == 0;
			saved = saved | v;
			fresh++; me.is.behind = fresh; me.pending = 0; me.is.partial = false;
			me.is.role = STANDBY; me.is.term = peer.is.term; me.is.token = peer.is.token

		/* Backups. A restored standby waits for a walk, and any other site is diverged. */
		:: backupOf == 2 && restores < RESTORES -> backupOf = s; copySite(backup, me)
		:: backupOf == s && restores < RESTORES ->
			restores++; copySite(me, backup); me.walking = 0; me.is.caught = 0;
			live = live & (site[0].have | site[1].have | saved);
			if
			:: me.is.role == STANDBY -> fresh++; me.is.behind = fresh; me.is.handover = false
#ifdef MUTATE_RESTORED_PRIMARY_GOES_ON
			:: else
#else
			:: else -> me.is.role = DIVERGED; me.is.partial = true
#endif
			fi
		fi;
		check()
	}
	od
}
