package identity

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"minikv/gateway/worker"
	"minikv/internal/client/ldap"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

const (
	ldapSyncDefault = 5 * time.Minute
	ldapHeartbeat   = 3 * time.Second // how often a long round shows that its gateway is alive
	// ldapSyncBatch is the number of users in one commit. A user with 1,000 groups takes 100 KiB.
	ldapSyncBatch = 20
	// A user who cannot be read in ldapFailuresMax rounds in a row is suspended. While there are such
	// users, rounds are at most ldapRetry apart.
	ldapFailuresMax = 3
	ldapRetry       = 30 * time.Second
)

// LDAPTask returns the worker that compares the stored directory users with the directory. The
// worker's position is an ldap.Report. Each gateway measures the time since the last round by its
// own monotonic clock, so that a wrong clock cannot postpone the next one.
func (x *Directory) LDAPTask() worker.Task {
	interval := cmp.Or(x.ldap.SyncInterval, ldapSyncDefault)
	var position []byte
	var lastRound time.Time
	failedRounds := map[string]int{} // by user ID
	if !x.HasLDAP() {                // such a gateway only reports that no other gateway checks the users
		interval, lastRound = 2*interval, time.Now()
	}
	return worker.Task{
		Name: ldap.Worker, Store: true,
		HasWork: func(row *metapb.WorkerRow, _ *metapb.WorkersAnswer) bool {
			if position != nil && !bytes.Equal(position, row.Position) {
				lastRound = time.Now()
			}
			position = append([]byte{}, row.Position...)
			pause := interval
			if x.HasLDAP() && ldap.ParseReport(position).Unreadable > 0 {
				pause = min(interval, ldapRetry)
			}
			return (x.HasLDAP() || row.Beat != 0) && (row.Error != "" || time.Since(lastRound) >= pause)
		},
		Run: func(ctx context.Context, t *worker.Turn) error {
			report := ldap.Report{Round: ldap.ParseReport(t.Row().Position).Round + 1}
			if err := x.syncLDAP(ctx, t, failedRounds, &report); err != nil {
				return err
			}
			return t.Advance(ctx, report.Position())
		},
	}
}

// syncLDAP runs one round, and fills in its report. It reads all users from the directory before it
// changes any, so that an outage changes nothing.
func (x *Directory) syncLDAP(ctx context.Context, t *worker.Turn, failedRounds map[string]int, report *ldap.Report) error {
	const op = "identity.syncLDAP"
	round := &ldapRound{dir: x, heartbeat: t.Heartbeat}
	var known []*metapb.IdentityRow
	err := x.runAsServer(ctx, Ask{}, op, func(d *Draft) (err error) {
		if known, err = d.ldapUsers(); err != nil {
			return err
		}
		round.groups, err = d.ldapGroups()
		return err
	})
	if err != nil {
		return err
	}
	active := len(slices.DeleteFunc(slices.Clone(known), func(row *metapb.IdentityRow) bool { return row.Disabled || hasLeft(row.Ldap) }))
	switch {
	case !x.HasLDAP() && active == 0:
		return nil
	case !x.HasLDAP():
		return errs.E(op, errs.InvalidRequest, "ldap.address is not set, but %d directory users keep their access: set it, or remove those users", active)
	}
	// Users who have failed come last, so that many of them do not look like an outage.
	slices.SortStableFunc(known, func(a, b *metapb.IdentityRow) int { return failedRounds[a.Id] - failedRounds[b.Id] })
	err = round.run(ctx, known)
	foundNobody := round.foundNobody() && active > 1
	switch {
	case errs.Is(err, errs.Conflict):
		return err
	case ldap.IsPermanent(err): // a kind of its own, so that this cause and an outage replace each other in the status
		return errs.E(op, errs.InvalidRequest, "%s", err.Error())
	case err != nil:
		return errs.E(op, errs.Unavailable, "%s", err.Error())
	case foundNobody && len(round.failures) > 0:
		return errs.E(op, errs.InvalidRequest, "none of the %d known users can be read, so none was locked out: %s",
			active, round.failures[0].Error())
	case foundNobody:
		return errs.E(op, errs.InvalidRequest, "the directory has none of the %d known users, so none was locked out: "+
			"check ldap.user-base and ldap.user-filter, or run minikv user disable for those who have left", active)
	}
	report.WithoutUUID = round.withoutUUID
	report.SetReferral(round.referral)
	for _, dn := range slices.Sorted(maps.Keys(round.groupStates)) {
		if state := round.groupStates[dn]; state != ldap.GroupSearchable && !report.AddGroup(dn, state) {
			x.log.Info("found no members of an LDAP group with policies", zap.String("dn", dn), zap.String("state", string(state)))
		}
	}
	x.suspendUnreadable(round, failedRounds, report)
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(round.changes)), ldapSyncBatch) {
		if err := t.Heartbeat(ctx); err != nil {
			return err
		}
		if err := x.storeLDAPChanges(ctx, ids, round.changes); err != nil {
			return err
		}
	}
	return nil
}

// suspendUnreadable counts and reports the failures of a round, and adds the suspension of the
// users who keep failing to its changes.
func (x *Directory) suspendUnreadable(round *ldapRound, failedRounds map[string]int, report *ldap.Report) {
	before := maps.Clone(failedRounds)
	clear(failedRounds)
	for _, failure := range round.failures {
		user := failure.user
		failedRounds[user.Id] = before[user.Id] + 1
		if before[user.Id] == 0 {
			x.log.Warn("cannot read a user from the LDAP directory", zap.String("user", user.Name), zap.Error(failure))
		}
		state := "not yet refused"
		if failedRounds[user.Id] >= ldapFailuresMax || isSuspended(user.Ldap) {
			state = "refused"
			suspended := proto.CloneOf(user.Ldap)
			suspended.Missing = true
			round.change(user, suspended)
		}
		if !user.Disabled {
			report.AddUnreadable(fmt.Sprintf("%s (%s): %s", user.Ldap.Dn, state, failure.err))
		}
	}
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
		if isSuspended(row.Ldap) {
			message = "locked out a user who cannot be read from the LDAP directory"
		} else if row.Ldap.Missing {
			message = "locked out a user who is no longer in the LDAP directory"
		}
		x.log.Info(message, zap.String("user", row.Name), zap.String("dn", row.Ldap.Dn))
	}
	return nil
}
