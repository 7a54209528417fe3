package identity

import (
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/proto/metapb"
)

// From format level 10 on the coordinators derive the members of groups and policies from the rows
// of the members, and a Draft reads rows without them. Below that level the row of the group or
// policy has the whole list, and the Draft changes both sides.

// allMembers is the limit that readMembers takes for a complete list.
const allMembers = math.MaxUint32

// readMembers fills in the Members of groups and policies: all of them, or at least limit.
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

// listEntries reads the rows of all members of a group or policy.
func (d *Draft) membersOf(row *metapb.IdentityRow) (all []*metapb.IdentityRow, err error) {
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

// addMember records that a member has gained a group or policy. of is nil for a policy that all
// accounts have.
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
