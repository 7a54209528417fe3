package identity

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"minikv/gateway/internal/worker"
	"minikv/internal/errs"
	"minikv/internal/ldap"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

const (
	ldapSyncDefault = 5 * time.Minute
	ldapHeartbeat   = 3 * time.Second // how often a long round shows that its gateway is alive
	// ldapSyncBatch is the number of users in one commit. A user with 1,000 groups takes 100 KiB.
	ldapSyncBatch = 20
)

// LDAPTask returns the worker that compares the stored directory users with the directory. The
// worker's position counts the rounds. Each gateway measures the time since the last round by its
// own monotonic clock, so that a wrong clock cannot postpone the next one.
func (x *Directory) LDAPTask() worker.Task {
	interval := cmp.Or(x.ldap.SyncInterval, ldapSyncDefault)
	var position []byte
	var lastRound time.Time
	if !x.HasLDAP() { // such a gateway only reports that no other gateway checks the users
		interval, lastRound = 2*interval, time.Now()
	}
	return worker.Task{
		Name: ldap.Worker, Store: true,
		HasWork: func(row *metapb.WorkerRow, _ *metapb.WorkersAnswer) bool {
			if position != nil && !bytes.Equal(position, row.Position) {
				lastRound = time.Now()
			}
			position = append([]byte{}, row.Position...)
			return (x.HasLDAP() || row.Beat != 0) && (row.Error != "" || time.Since(lastRound) >= interval)
		},
		Run: func(ctx context.Context, t *worker.Turn) error {
			if err := x.syncLDAP(ctx, t); err != nil {
				return err
			}
			var rounds [8]byte
			copy(rounds[:], t.Row().Position)
			return t.Advance(ctx, binary.BigEndian.AppendUint64(nil, binary.BigEndian.Uint64(rounds[:])+1))
		},
	}
}

// ldapChange is a user's stored entry, and what the directory has instead.
type ldapChange struct{ from, to *metapb.LdapEntry }

// syncLDAP runs one round. It reads all users from the directory before it changes any, so that a
// round with an error changes nothing.
func (x *Directory) syncLDAP(ctx context.Context, t *worker.Turn) error {
	const op = "identity.syncLDAP"
	var known []*metapb.IdentityRow
	err := x.runAsServer(ctx, Ask{}, op, func(d *Draft) (err error) {
		known, err = d.ldapUsers()
		return err
	})
	if err != nil {
		return err
	}
	active := len(slices.DeleteFunc(slices.Clone(known), func(row *metapb.IdentityRow) bool { return row.Disabled || row.Ldap.Missing }))
	switch {
	case !x.HasLDAP() && active == 0:
		return nil
	case !x.HasLDAP():
		return errs.E(op, errs.InvalidRequest, "ldap.address is not set, but %d directory users keep their access: set it, or remove those users", active)
	case !x.HasLevel(object.LevelSignIn):
		return errs.E(op, errs.InvalidRequest, "LDAP needs format level %d: run minikv format raise", object.LevelSignIn)
	}
	changes, found, err := x.compareWithLDAP(ctx, t, known)
	switch {
	case errs.Is(err, errs.Conflict):
		return err
	case err != nil:
		return errs.E(op, errs.Unavailable, "%s", err.Error())
	case found == 0 && active > 1:
		return errs.E(op, errs.InvalidRequest, "the directory has none of the %d known users, so none was locked out: "+
			"check ldap.user-base and ldap.user-filter, or run minikv user disable for those who have left", active)
	}
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(changes)), ldapSyncBatch) {
		if err := t.Heartbeat(ctx); err != nil {
			return err
		}
		if err := x.storeLDAPChanges(ctx, ids, changes); err != nil {
			return err
		}
	}
	return nil
}

// compareWithLDAP returns the changes by user ID, and how many of the users the directory has.
func (x *Directory) compareWithLDAP(ctx context.Context, t *worker.Turn, known []*metapb.IdentityRow) (changes map[string]ldapChange, found int, err error) {
	conn, err := x.ldap.Connect(ctx)
	if err != nil {
		return nil, 0, err
	}
	defer conn.Close()
	changes, beat := map[string]ldapChange{}, time.Now()
	for _, row := range known {
		knownLogin := row.Ldap.Login
		if row.Ldap.Missing {
			knownLogin = ""
		}
		user, err := conn.UserByDN(row.Ldap.Dn, knownLogin)
		if err == nil && time.Since(beat) > ldapHeartbeat {
			beat, err = time.Now(), t.Heartbeat(ctx)
		}
		if err != nil {
			return nil, 0, err
		}
		entry := updatedEntry(row.Ldap, user)
		if !entry.Missing {
			found++
		}
		if !proto.Equal(entry, row.Ldap) {
			changes[row.Id] = ldapChange{row.Ldap, entry}
		}
	}
	return changes, found, conn.CheckBases()
}

func (x *Directory) storeLDAPChanges(ctx context.Context, ids []string, changes map[string]ldapChange) error {
	var stored []*metapb.IdentityRow
	err := x.runAsServer(ctx, Ask{}, "identity.syncLDAP", func(d *Draft) error {
		rows, err := d.ByID(ids...)
		for _, row := range rows {
			// A sign-in during the round may have stored newer data.
			if change := changes[row.Id]; proto.Equal(row.Ldap, change.from) {
				row.Ldap = change.to
				d.Put(row)
			}
		}
		stored = d.change.Put
		return err
	})
	if err != nil {
		return err
	}
	for _, row := range stored {
		message := "updated a user from the LDAP directory"
		if row.Ldap.Missing {
			message = "locked out a user who is no longer in the LDAP directory"
		}
		x.log.Info(message, zap.String("user", row.Name), zap.String("dn", row.Ldap.Dn))
	}
	return nil
}
