package meta

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// account is a harness that changes and reads the identities of the account "a".
type account struct{ *harness }

func (a account) query(q *metapb.IdentitiesQuery) *metapb.IdentitiesAnswer {
	q.Account = "a"
	return a.read(&metapb.Query{Q: &metapb.Query_Identities{Identities: q}}).GetIdentities()
}

func (a account) change(op *metapb.ChangeIdentity) *metapb.Command {
	op.Account, op.Any = "a", a.query(new(metapb.IdentitiesQuery)).Any
	return &metapb.Command{Op: &metapb.Command_ChangeIdentity{ChangeIdentity: op}}
}

func (a account) putRows(rows ...*metapb.IdentityRow) {
	a.do(a.change(&metapb.ChangeIdentity{Put: rows}))
}

func (a account) raise() {
	a.do(&metapb.Command{Op: &metapb.Command_RaiseLevel{RaiseLevel: &metapb.RaiseLevel{Level: levelLimits}}})
}

// The members of a group are those in its list from below level 10 together with its membership
// rows. That holds both for gateways that know the membership index and for those that do not.
func TestMembersSurviveRaisingTheLevel(t *testing.T) {
	a := account{newHarness(t, 1)}
	user := func(id string, groups ...string) *metapb.IdentityRow {
		return &metapb.IdentityRow{Id: id, Kind: object.KindUser, Account: "a", Name: id, Groups: groups}
	}
	group := func(members ...string) *metapb.IdentityRow {
		return &metapb.IdentityRow{Id: "G", Kind: object.KindGroup, Account: "a", Name: "staff", Members: members}
	}
	members := func(limit *uint32) []string {
		return a.query(&metapb.IdentitiesQuery{Ids: []string{"G"}, MembersMax: limit}).Rows[0].Members
	}
	a.putRows(user("ann", "G"), user("bob", "G"), user("cat", "G"), group("ann", "bob", "cat"))
	require.Zero(t, a.countRows(tableMembers))
	require.False(t, a.query(new(metapb.IdentitiesQuery)).MembersIndexed)
	require.Equal(t, []string{"ann", "bob", "cat"}, members(proto.Uint32(0)), "the gateway writes the whole list back")

	a.raise()
	require.True(t, a.query(new(metapb.IdentitiesQuery)).MembersIndexed)
	a.putRows(user("dan", "G"), user("bob"), user("cat"), group())
	a.putRows(user("cat", "G"), group("ignored"))
	require.ElementsMatch(t, []string{"ann", "cat", "dan"}, members(nil))
	require.Len(t, members(proto.Uint32(2)), 2)
	require.Empty(t, members(proto.Uint32(0)))
	require.EqualValues(t, 2, a.countRows(tableMembers))

	a.do(a.change(&metapb.ChangeIdentity{Delete: []string{"ann", "cat", "dan"}}))
	require.Empty(t, members(nil))
	require.Zero(t, a.countRows(tableMembers))
	a.refused(errs.LimitExceeded, a.change(&metapb.ChangeIdentity{Put: []*metapb.IdentityRow{user("eve", make([]string, membershipsMax+1)...)}}))
}

// A secret that no key of the ring can decrypt is not stored.
func TestSecretsNeedTheirRingKey(t *testing.T) {
	a := account{newHarness(t, 1)}
	secret := func(ringKey byte) []byte { return []byte{1, 0, 0, 0, ringKey, 'x'} }
	put := func(name string, ringKey byte) *metapb.Command {
		return a.change(&metapb.ChangeIdentity{PutKeys: []*metapb.AccessKeyRow{{AccessKey: name, Owner: "U", Account: "a", Secret: secret(ringKey)}}})
	}
	a.do(&metapb.Command{Op: &metapb.Command_SetRing{SetRing: &metapb.SetRing{Number: 2, Slots: []*metapb.RingSlot{{Kind: 1, Sealed: []byte("k")}}}}})
	a.do(put("old", 1)) // accepted below level 10
	a.raise()
	a.refused(errs.Conflict, put("new", 1))
	a.do(put("new", 2))
	a.do(put("old", 1)) // a key whose secret is lost can still be updated
	a.refused(errs.Conflict, &metapb.Command{Op: &metapb.Command_Reseal{Reseal: &metapb.Reseal{
		Keys: []*metapb.Resealed{{AccessKey: "new", Was: secret(2), Secret: secret(1)}},
	}}})
}
