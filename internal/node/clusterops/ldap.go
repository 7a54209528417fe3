package clusterops

import (
	"context"
	"fmt"
	"strings"

	"minikv/internal/client/ldap"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// WorkerReader is an optional interface of a View. Without it, the status says nothing about single
// users of an LDAP directory.
type WorkerReader interface {
	Workers(ctx context.Context) ([]*metapb.WorkerRow, error)
}

// ldapResult is the report of the last comparison of the users with the directory, or the error of
// reading it.
type ldapResult struct {
	ldap.Report
	err error
}

func lastLDAPRound(ctx context.Context, v View, layout *metapb.Layout) ldapResult {
	reader, ok := v.(WorkerReader)
	if !ok {
		return ldapResult{}
	}
	rows, err := reader.Workers(ctx)
	for _, row := range rows {
		if row.Name == ldap.Worker {
			return ldapResult{Report: ldap.ParseReport(row.Position)}
		}
	}
	return ldapResult{err: err}
}

// describeLDAP adds the result of a round to a status. configured reports whether this node has
// LDAP settings. Without them it cannot tell whether the store has a directory, so a failed read is
// only a note, which is left out if the status already lacks the metadata.
func describeLDAP(a *ops.StatusAnswer, round ldapResult, configured bool) {
	if round.err != nil {
		message := "cannot check for unreadable LDAP users; repeat the status: " + errs.Plain(round.err)
		if configured {
			addUnreadableUsers(a, message)
		} else if a.Counts != nil {
			a.Notes = append(a.Notes, message)
		}
		return
	}
	if round.Referral != "" {
		a.Notes = append(a.Notes, fmt.Sprintf("the LDAP referral to %q is not followed, so conditions on ldap:groups do not see "+
			"the groups behind it: narrow ldap.group-base, or let the LDAP server resolve the referral", round.Referral))
	}
	if round.WithoutUUID > 0 {
		a.Notes = append(a.Notes, fmt.Sprintf("%d LDAP users have no readable entryUUID or objectGUID, so a login that passes to "+
			"another person between two comparisons keeps its access: allow ldap.bind-dn to read that attribute", round.WithoutUUID))
	}
	describeLDAPGroups(a, round.Report)
	if round.Unreadable == 0 {
		return
	}
	message := "LDAP users whose entries or groups cannot be read: " + strings.Join(round.Details, "; ")
	if more := round.Unreadable - len(round.Details); more > 0 {
		message += fmt.Sprintf("; and %d more, whom the log names", more)
	}
	addUnreadableUsers(a, message)
}

func describeLDAPGroups(a *ops.StatusAnswer, round ldap.Report) {
	if round.Groups == 0 {
		return
	}
	message := "the policies of these LDAP groups, including any Deny, apply to no known user: " + strings.Join(round.GroupDetails, "; ")
	if more := round.Groups - len(round.GroupDetails); more > 0 {
		message += fmt.Sprintf("; and %d more, which the log names", more)
	}
	if !round.GroupMistake {
		a.Notes = append(a.Notes, message)
		return
	}
	a.AddProblem(ops.Problem{Code: ops.ProblemLDAPFailing.Code, Health: ops.ProblemLDAPFailing.Health, Message: message})
}

func addUnreadableUsers(a *ops.StatusAnswer, message string) {
	a.AddProblem(ops.Problem{Code: ops.ProblemLDAPUserUnreadable.Code, Health: ops.ProblemLDAPUserUnreadable.Health, Message: message})
}
