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
 *   RESTORES of a site from a backup that was taken at any earlier time. With -DROLLBACK the site
 *            is not told, as after its data directory was put back, and may reuse a version id.
 *
 * After every step:
 *   I19        A standby that has caught up has the versions of its primary, once the sites have
 *              exchanged their positions.
 *   one_writer Without a promotion or a rollback, at most one site accepts writes.
 *   complete   Without a promotion or a restore, the primary has exactly what clients have left.
 *   kept       A version that no client has removed is at one of the sites, or rejoin has saved it.
 * Of each switch:
 *   I34        The site that takes over has the versions of the other one, also after a rollback.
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

/* Positions, as sets, so that a later one of a timeline includes the earlier ones. */
#define IN_BACKUP    1 /* the first timeline, up to the backup */
#define AFTER_BACKUP 3 /* the first timeline, beyond it */
#define SECOND       4 /* the timeline that begins with the rollback */
#define TIMELINE(p) ((p) == SECOND -> SECOND : AFTER_BACKUP)
/* The positions are not all in the past of site x. */
#define LOST(x, positions) (site[x].is.at == SECOND && ((positions) & 2) != 0)

/* What a site tells the other one of itself. */
typedef Report {
	byte role, term;
	byte token;    /* random in the program: it differs if a term was begun twice */
	bool handover; /* it has given the term to the other site, which has not confirmed that */
	byte behind;   /* not 0: it waits for a walk, and this number names the wait */
	byte caught;   /* the wait of the other site that its own walk has ended */
	bool partial;  /* it lacks changes that the other site may take for delivered */
	byte at = IN_BACKUP;   /* its position */
	byte held = IN_BACKUP; /* the positions of the other site that it relies on */
	byte checked, checkedToken /* held and token of the other site's last message; only in memory */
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
byte lateTo = 2, lateTerm, lateToken, lateNumber, lateVersion, lateAt;
byte lateFor; /* the timeline of the standby that the request names */
bool latePresent;
byte staleTo = 2;
Report stale;

byte faults, switches, promotes, restores, fresh;
byte written; /* how many versions were written */
byte live;    /* set of versions that clients have not removed, and no restore has lost */
byte saved;   /* set of versions that rejoin has listed and saved */
#define NO_TERM 255
byte lostTerm = NO_TERM; /* the term in which the site with the backup has written version 1 after it */
bool waited;  /* the rolled-back standby has begun to wait for a walk */
bool twins;   /* versions 1 and 2 have the same id */
bool I19 = true, I34 = true, one_writer = true, complete = true, kept = true, exact = true, never_reached = true;

byte s, v;
bool ok;
#define me   site[s]
#define peer site[1 - s]

inline copyState(to, from) {
	to.role = from.role; to.term = from.term; to.token = from.token; to.handover = from.handover;
	to.behind = from.behind; to.caught = from.caught; to.partial = from.partial;
	to.at = from.at; to.held = from.held; to.checked = from.checked; to.checkedToken = from.checkedToken
}

inline copySite(a, b) {
	copyState(a.is, b.is);
	a.heard = b.heard; a.have = b.have; a.pending = b.pending; a.walking = b.walking;
	a.laneTerm = b.laneTerm; a.laneNumber = b.laneNumber
}

/* The site with the backup moves beyond it with its first change. */
inline advance(x) {
#ifdef ROLLBACK
	site[x].is.at = (x == backupOf && site[x].is.at == IN_BACKUP && (site[x].have != backup.have || site[x].is.role != backup.is.role ||
		site[x].is.term != backup.is.term || site[x].is.behind != backup.is.behind || site[x].laneNumber != backup.laneNumber)
		-> AFTER_BACKUP : site[x].is.at)
#else
	skip
#endif
}

/* Site x applies a request about a version, or refuses it. */
inline take(x, rterm, rtoken, rnumber, rat, version, present) {
	ok = site[x].is.role == STANDBY && site[x].is.term == rterm && site[x].is.token == rtoken;
#ifdef MUTATE_NO_TERM_CHECK
	ok = true;
#endif
#ifdef MUTATE_NO_LANE_NUMBERS
#else
	ok = ok && (rterm > site[x].laneTerm || rterm == site[x].laneTerm && rnumber > site[x].laneNumber);
#endif
#ifdef MUTATE_ROLLBACK_ANY_TIMELINE
#else
	ok = ok && (site[x].is.held & TIMELINE(rat)) != 0;
#endif
	if
	:: ok ->
		site[x].laneTerm = rterm; site[x].laneNumber = rnumber; site[x].is.held = site[x].is.held | rat;
		if
		:: present && twins && site[x].have != 0 /* it has a version with that id */
		:: present && !(twins && site[x].have != 0) -> site[x].have = site[x].have | version
		:: !present -> site[x].have = site[x].have & ~version
		fi;
		advance(x)
	:: else
	fi
}

/* Site x checks the positions that the other site holds, and takes over that site's own position. */
inline comparePositions(x, m) {
#ifdef ROLLBACK
	if
	:: LOST(x, m.held) && site[x].is.role == STANDBY ->
		if
		:: !waited -> waited = true; fresh++; site[x].is.behind = fresh
		:: else /* the program waits for another walk; leaving that out keeps the search finite */
		fi;
		site[x].is.handover = false
	:: LOST(x, m.held) && site[x].is.role != STANDBY ->
#ifdef MUTATE_ROLLBACK_NOT_PARTIAL
#else
		site[x].is.partial = true;
#endif
		site[x].is.role = (m.term == site[x].is.term && m.token == site[x].is.token -> DIVERGED : site[x].is.role)
	:: else
	fi;
	site[x].is.checked = m.held; site[x].is.checkedToken = m.token;
	if
	/* The other site has drawn its conclusions for another term. This rule is a precaution: within the
	 * bounds that .ci/model searches, the next one covers its cases, so it has no mutation. */
	:: m.checkedToken != site[x].is.token
	:: (site[x].is.held & ~TIMELINE(m.at)) == 0 /* an exchange writes nothing while the timeline stays */
	:: site[x].is.role == STANDBY && m.role == DIVERGED /* requests of its new timeline may be on their way */
	:: else ->
#ifdef MUTATE_ROLLBACK_FORGET_UNCHECKED
		site[x].is.held = m.at
#else
		site[x].is.held = ((site[x].is.held & ~m.checked & ~TIMELINE(m.at)) == 0 -> site[x].is.held & TIMELINE(m.at) | m.at : site[x].is.held)
#endif
	fi
#else
	skip
#endif
}

/* Site x learns the state m of the other site. */
inline meet(x, m) {
	comparePositions(x, m);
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
	lateTo = 1 - s; lateAt = me.is.at; lateFor = TIMELINE(peer.is.at);
	lateTerm = me.is.term; lateToken = me.is.token; lateNumber = me.number;
	lateVersion = v; latePresent = (me.have & v) != 0
}

inline delivered() {
	me.pending = me.pending & ~v;
#ifdef MUTATE_ROLLBACK_NO_POSITION_IN_RESPONSE
#else
	me.is.held = me.is.held | peer.is.at
#endif
}

/* The worker reads a version as it is, and sends that. */
inline send(version) {
	v = version; me.number++;
	if
	:: take(1 - s, me.is.term, me.is.token, me.number, me.is.at, v, (me.have & v) != 0);
		if
		:: ok -> delivered()
		:: ok && faults < FAULTS -> faults++; delivered(); keepRequest()
		:: ok && faults < FAULTS -> faults++
		:: !ok -> me.number-- /* nothing has seen the number; this keeps the search finite */
		fi
	:: faults < FAULTS -> faults++; keepRequest()
	fi
}

inline change(version) { me.pending = me.pending | version }

#define IN_STEP(x) (SENDS(site[x].is.role) && site[x].pending == 0 && site[1 - x].is.role == STANDBY && \
	site[1 - x].is.term == site[x].is.term && site[1 - x].is.token == site[x].is.token && site[1 - x].is.behind == 0)
#define EXCHANGED   (!LOST(0, site[1].is.held) && !LOST(1, site[0].is.held))
#define NOTICED(x)  (!LOST(x, site[1 - x].is.held) || site[x].is.partial || site[x].is.behind != 0)
#define EQUAL(x)    (!IN_STEP(x) || !EXCHANGED || site[0].have == site[1].have)
#define COMPLETE(x) (site[x].is.role != PRIMARY || site[x].have == live)

inline check() {
	advance(0); advance(1);
	I19 = EQUAL(0) && EQUAL(1);
	one_writer = promotes > 0 || site[0].is.at == SECOND || site[1].is.at == SECOND || site[0].is.role != PRIMARY || site[1].is.role != PRIMARY;
	complete = promotes > 0 || restores > 0 || COMPLETE(0) && COMPLETE(1);
	kept = (live & ~(site[0].have | site[1].have | saved)) == 0;
#ifdef REACH_SWITCHED_BACK
	never_reached = !(promotes == 0 && site[0].is.term == 2 && IN_STEP(0) && site[0].have != 0);
#elif defined(REACH_REJOINED)
	never_reached = !(saved != 0 && IN_STEP(1) && site[1].have != 0);
#elif defined(REACH_TWO_PRIMARIES)
	never_reached = !(site[0].is.role == PRIMARY && site[1].is.role == PRIMARY);
#elif defined(REACH_ROLLBACK_SWITCHED)
	never_reached = !(site[1].is.at == SECOND && promotes == 0 && IN_STEP(1) && site[1].have != 0 && backup.have == 0);
#elif defined(REACH_ROLLBACK_TWIN_SAVED)
	never_reached = !(twins && saved == 2 && IN_STEP(1) && site[0].have == 1);
#endif
	assert(I19); assert(I34); assert(one_writer); assert(complete); assert(kept); assert(exact); assert(never_reached);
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
			v = 1 << written; written++; me.have = me.have | v; live = live | v; change(v);
#ifdef ROLLBACK
			twins = me.is.at == SECOND && lostTerm == me.is.term;
			lostTerm = (s == backupOf && me.is.at != SECOND && v == 1 -> me.is.term : NO_TERM)
#endif
		:: me.is.role == PRIMARY && (me.have & 1) -> me.have = me.have & ~1; live = live & ~1; change(1)

		/* The worker. */
		:: SENDS(me.is.role) && (me.pending & 1) -> send(1)
		:: SENDS(me.is.role) && (me.pending & 2) -> send(2)
		:: ok = peer.is.role == STANDBY; meet(1 - s, me.is);
			I34 = !ok || peer.is.role != PRIMARY || peer.have == me.have || !EXCHANGED && me.is.at == SECOND /* a late request of its lost past */
		:: faults < FAULTS -> faults++; staleTo = 1 - s; copyState(stale, me.is)
		:: SENDS(me.is.role) && peer.is.role == STANDBY && peer.is.term == me.is.term && peer.is.token == me.is.token &&
				peer.is.behind != 0 && peer.is.behind != me.walking ->
			/* The walk removes what only the standby has, also under the id of a version of this site. */
			v = peer.have & ~me.have; ok = true;
#ifdef MUTATE_ROLLBACK_WALK_BY_ID
			v = (twins && me.have != 0 -> 0 : v);
#endif
			if
			:: v != 0 -> take(1 - s, me.is.term, me.is.token, me.number + 1, me.is.at, v, false); me.number = me.number + ok
			:: else
			fi;
			if
			:: ok -> me.walking = peer.is.behind; me.is.held = me.is.held | peer.is.at; me.pending = me.pending | me.have & ~peer.have
			:: else
			fi
		:: SENDS(me.is.role) && me.pending == 0 -> me.is.caught = me.walking

		/* The network. */
#ifdef MUTATE_ROLLBACK_LATE_REQUEST
		:: lateTo == s ->
#else
		:: lateTo == s && lateFor == TIMELINE(me.is.at) ->
#endif
			take(s, lateTerm, lateToken, lateNumber, lateAt, lateVersion, latePresent)
		:: staleTo == s -> meet(s, stale)

		/* minikv replicate switch. */
		:: me.is.role == PRIMARY && switches < SWITCHES -> switches++; me.is.role = LEAVING
		:: me.is.role == LEAVING -> me.is.role = PRIMARY
#ifdef MUTATE_HANDOVER_UNDRAINED
		:: me.is.role == LEAVING ->
#else
		:: me.is.role == LEAVING && IN_STEP(s) && EXCHANGED ->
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
		:: me.is.role == DIVERGED && peer.is.role == PRIMARY && peer.is.term >= me.is.term && NOTICED(0) && NOTICED(1) ->
			v = me.have & ~peer.have;
#ifdef MUTATE_ROLLBACK_REJOIN_BY_ID
			v = (twins && peer.have != 0 -> 0 : v);
#endif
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
			restores++; copySite(me, backup);
			live = live & (site[0].have | site[1].have | saved);
#ifdef ROLLBACK
			me.is.at = SECOND; me.is.checked = 0; me.is.checkedToken = 0
#else
			me.walking = 0; me.is.caught = 0;
			if
			:: me.is.role == STANDBY -> fresh++; me.is.behind = fresh; me.is.handover = false
#ifdef MUTATE_RESTORED_PRIMARY_GOES_ON
			:: else
#else
			:: else -> me.is.role = DIVERGED; me.is.partial = true
#endif
			fi
#endif
		fi;
		check()
	}
	od
}
