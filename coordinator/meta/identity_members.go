package meta

import (
	"slices"
	"strings"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// The row of a user, group or role lists its groups and managed policies. The members of a group or
// policy are the reverse of that relation. Below level 10, gateways write them as a list in the row
// of the group or policy, so each new member rewrites the whole list. From level 10 on, Apply keeps
// one row for each membership. A list that was stored earlier is never changed again, and an ID in
// it counts only while that member's row still lists the group or policy.

// membershipsMax bounds the groups and policies of one identity, and so the rows that Apply writes
// for it. Gateways allow 100 groups and 20 policies.
const membershipsMax = 128

// memberships returns the IDs of the groups and of the account's own policies that row lists. It
// omits built-in policies, which are named by ARN and have no member rows. row may be nil.
func memberships(row *metapb.IdentityRow) []string {
	all := slices.Concat(row.GetGroups(), row.GetAttached())
	return slices.DeleteFunc(all, func(id string) bool { return strings.HasPrefix(id, "arn:") })
}

// indexMemberships stores the memberships that an identity gains and removes those that it loses.
// old is nil for a new identity, and row is nil for one that is removed.
func (t *txn) indexMemberships(id string, old, row *metapb.IdentityRow) error {
	if !indexesMembers.at(t.m.cluster.GetLevel()) {
		return nil
	}
	had, has := memberships(old), memberships(row)
	if len(has) > membershipsMax {
		return refuse(errs.LimitExceeded, "an identity has at most %d groups and managed policies", membershipsMax)
	}
	for _, of := range had {
		if !slices.Contains(has, of) {
			t.remove(memberKey(of, id))
		}
	}
	for _, of := range has {
		if !slices.Contains(had, of) {
			t.put(memberKey(of, id), []byte{})
		}
	}
	return nil
}

// fillMembers sets the members of a group or policy to at most limit of its current members.
func (v *view) fillMembers(row *metapb.IdentityRow, limit int) error {
	listed := row.Members
	row.Members = nil
	hasMembers := row.Kind == object.KindGroup || row.Kind == object.KindPolicy
	if limit == 0 || !hasMembers {
		return nil
	}
	prefix := memberKey(row.Id, "")
	err := scan(v.s, prefix, prefixEnd(prefix), func(key, _ []byte) (bool, error) {
		row.Members = append(row.Members, string(key[len(prefix):]))
		return len(row.Members) < limit, nil
	})
	if err != nil {
		return err
	}
	indexed := row.Members // sorted, because they come from row keys
	// The list in the row can be outdated, so each member's own row decides.
	for _, id := range listed {
		if len(row.Members) == limit {
			break
		}
		if _, rejoined := slices.BinarySearch(indexed, id); rejoined {
			continue
		}
		member, err := v.identity(id)
		if err != nil {
			return err
		}
		if slices.Contains(memberships(member), row.Id) {
			row.Members = append(row.Members, id)
		}
	}
	return nil
}

func memberKey(of, member string) []byte {
	return append(appendEscaped([]byte{tableMembers}, of), member...)
}
