package identity

import (
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/proto/metapb"
)

// From format level 10 on, the coordinators derive the members of groups and policies from the
// members' rows, and a Draft reads group and policy rows without their Members. Below that level,
// the row of the group or policy holds the whole list, and the Draft updates both sides.

// allMembers is the limit that readMembers takes for a complete list.
const allMembers = math.MaxUint32

// readMembers fills in the Members of the given group and policy rows. A list that is longer than
// limit may be cut off at limit.
func (d *Draft) readMembers(limit uint32, rows ...*metapb.IdentityRow) error {
	if !d.membersIndexed || len(rows) == 0 {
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

// addMember stores a member that has joined the group, or gained the policy, of. Below format level
// 10 it also updates of, which is nil for a built-in policy.
func (d *Draft) addMember(of, member *metapb.IdentityRow) {
	d.Put(member)
	if of != nil && !d.membersIndexed {
		of.Members = append(of.Members, member.Id)
		d.Put(of)
	}
}

// removeMember is the reverse of addMember.
func (d *Draft) removeMember(of, member *metapb.IdentityRow) {
	d.Put(member)
	if of != nil && !d.membersIndexed {
		of.Members = without(of.Members, member.Id)
		d.Put(of)
	}
}
