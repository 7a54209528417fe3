package identity

import (
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/proto/metapb"
)

// The coordinators derive the members of groups and policies from the members' rows, and a Draft
// reads group and policy rows without their Members.

// allMembers is the limit that readMembers takes for a complete list.
const allMembers = math.MaxUint32

// readMembers fills in the Members of the given group and policy rows. A list that is longer than
// limit may be cut off at limit.
func (d *Draft) readMembers(limit uint32, rows ...*metapb.IdentityRow) error {
	if len(rows) == 0 {
		return nil
	}
	ids := each(rows, (*metapb.IdentityRow).GetId)
	a, err := d.query(&metapb.IdentitiesQuery{Ids: ids, MembersMax: proto.Uint32(limit)})
	for _, filled := range a.GetRows() {
		rows[slices.Index(ids, filled.Id)].Members = filled.Members
	}
	return err
}

// membersOf reads the rows of all members of a group or policy.
func (d *Draft) membersOf(row *metapb.IdentityRow) (all []*metapb.IdentityRow, err error) {
	if row.Ldap != nil {
		all, err = d.ldapUsers()
		return slices.DeleteFunc(all, func(user *metapb.IdentityRow) bool { return !isInLDAPGroup(user, row) }), err
	}
	if err := d.readMembers(allMembers, row); err != nil {
		return nil, err
	}
	for ids := range slices.Chunk(row.Members, pageMax) {
		rows, err := d.ByID(ids...)
		if err != nil {
			return nil, err
		}
		all = append(all, rows...)
	}
	return all, nil
}
