package identity

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/internal/client/ldap"
	"minikv/proto/metapb"
)

// ldapSilenceMax is the number of users without an answer after which a round that has not read
// anybody ends as an outage. Each of them may cost two timeouts.
const ldapSilenceMax = 10

// ldapRound reads the known users from the directory, and tells the errors of single users from an
// outage. It stores nothing.
type ldapRound struct {
	dir       *Directory
	groups    ldapGroups
	heartbeat func(context.Context) error

	conn     *ldap.Conn
	lastBeat time.Time
	witness  *metapb.LdapEntry // the last user who was read completely
	silent   int               // the number of failures that may be an outage

	changes     map[string]ldapChange // by user ID
	failures    []ldapFailure
	found       int // the number of users whom the directory has
	withoutUUID int
	referral    string // see ldap.Conn.Referral

	groupStates map[string]ldap.GroupState // by DN
}

// ldapChange is a user's stored entry, and what the directory has instead.
type ldapChange struct{ from, to *metapb.LdapEntry }

// ldapFailure is the error of a user whose entry or groups could not be read.
type ldapFailure struct {
	user *metapb.IdentityRow
	err  error
}

func (f ldapFailure) Error() string { return fmt.Sprintf("%s: %s", f.user.Ldap.Dn, f.err) }

// run compares the users with the directory. After an error, the results must not be used.
func (r *ldapRound) run(ctx context.Context, known []*metapb.IdentityRow) (err error) {
	r.changes, r.lastBeat = map[string]ldapChange{}, time.Now()
	defer r.disconnect()
	if err := r.connect(ctx); err != nil {
		return err
	}
	for _, row := range known {
		if err := r.compare(ctx, row); err != nil {
			return err
		}
		if r.witness == nil && r.silent >= ldapSilenceMax {
			break
		}
	}
	if r.witness == nil && r.silent > 0 {
		return r.failures[0]
	}
	r.referral = r.conn.Referral()
	if r.groupStates, err = r.dir.checkLDAPGroups(ctx, r.conn, r.beat); err != nil {
		return err
	}
	return r.conn.CheckBases()
}

// foundNobody reports whether the round lacks proof that the settings and the directory work. Next
// to errors that every user could have, only a user who was read completely is such a proof.
func (r *ldapRound) foundNobody() bool {
	if slices.ContainsFunc(r.failures, func(f ldapFailure) bool { return !ldap.IsOverLimit(f.err) }) {
		return r.witness == nil
	}
	return r.found == 0
}

// connect opens a new connection, and checks that the directory still gives the answers that it
// gave before.
func (r *ldapRound) connect(ctx context.Context) (err error) {
	r.disconnect()
	if err := r.beat(ctx); err != nil {
		return err
	}
	if r.conn, err = r.dir.ldap.Connect(ctx); err != nil {
		return err
	}
	if r.witness != nil {
		if _, err := r.read(r.witness); err != nil {
			return err
		}
	}
	return r.conn.CheckBases()
}

func (r *ldapRound) disconnect() {
	if r.conn != nil {
		r.conn.Close()
		r.conn = nil
	}
}

func (r *ldapRound) beat(ctx context.Context) error {
	if time.Since(r.lastBeat) < ldapHeartbeat {
		return nil
	}
	r.lastBeat = time.Now()
	return r.heartbeat(ctx)
}

func (r *ldapRound) read(stored *metapb.LdapEntry) (*ldap.User, error) {
	if hasLeft(stored) {
		return r.conn.KnownUser(stored.Dn, "")
	}
	return r.conn.KnownUser(stored.Dn, stored.Login)
}

// compare records one user's change or failure. It returns only errors that end the round.
func (r *ldapRound) compare(ctx context.Context, row *metapb.IdentityRow) error {
	var failure error
	for range 2 { // the first error may be that of the connection
		user, err := r.read(row.Ldap)
		if err == nil {
			r.record(row, user)
			return r.beat(ctx)
		}
		failure = err
		if err := r.connect(ctx); err != nil {
			return err
		}
	}
	if hasLeft(row.Ldap) {
		return nil
	}
	r.failures = append(r.failures, ldapFailure{row, failure})
	if ldap.IsOverLimit(failure) { // the entry itself was read
		r.found++
	} else if !ldap.IsPermanent(failure) {
		r.silent++
	}
	return nil
}

func (r *ldapRound) record(row *metapb.IdentityRow, user *ldap.User) {
	if isSameUser(row.Ldap, user) {
		r.found++
	}
	entry := updatedEntry(row.Ldap, user, r.groups)
	r.change(row, entry)
	if entry.Missing {
		return
	}
	r.witness = entry
	if user.UUID == "" {
		r.withoutUUID++
	}
}

func (r *ldapRound) change(row *metapb.IdentityRow, to *metapb.LdapEntry) {
	if !proto.Equal(to, row.Ldap) {
		r.changes[row.Id] = ldapChange{row.Ldap, to}
	}
}
