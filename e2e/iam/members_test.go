//go:build !e2e

package iam

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// TestMembersOfGroupsAndPolicies checks that group members and policy attachments are listed,
// counted and removed correctly.
func TestMembersOfGroupsAndPolicies(t *testing.T) {
	const n = 110 // more members than one commit removes (100)
	x := newDenyFixtureIn(inproc.Start(t))
	for i := range n {
		name := fmt.Sprint("UserName=member", i)
		x.mustCall("CreateUser", name)
		x.mustCall("AddUserToGroup", name+"&GroupName=g2")
		if i%10 == 0 {
			x.mustCall("AttachUserPolicy", name+"&PolicyArn=p2")
		}
	}
	x.mustCall("DeleteUser", "UserName=member0&Force=true")
	x.mustCall("RemoveUserFromGroup", "UserName=member1&GroupName=g2")
	var a struct {
		Users  []string `xml:"GetGroupResult>Users>member>UserName"`
		Counts []int    `xml:"ListPoliciesResult>Policies>member>AttachmentCount"`
	}
	require.Empty(t, x.IAM(x.root, &a, "GetGroup", "GroupName", "g2", "MaxItems", "1000"))
	require.Len(t, a.Users, n-2)
	require.Empty(t, x.IAM(x.root, &a, "ListPolicies", "Scope", "Local", "OnlyAttached", "true"))
	require.Equal(t, []int{3, n/10 - 1}, a.Counts)
	require.Equal(t, "DeleteConflict", x.call(x.root, "DeletePolicy", "PolicyArn=p2"))
	require.Equal(t, "DeleteConflict", x.call(x.root, "DeleteGroup", "GroupName=g2"))
	x.mustCall("DeleteGroup", "GroupName=g2&Force=true")
	for i := 1; i < n; i++ {
		name := fmt.Sprint("UserName=member", i)
		if i%10 == 0 {
			x.mustCall("DetachUserPolicy", name+"&PolicyArn=p2")
		}
		x.mustCall("DeleteUser", name) // This would fail if the user were still in the group.
	}
	x.mustCall("DeletePolicy", "PolicyArn=p2")
}
