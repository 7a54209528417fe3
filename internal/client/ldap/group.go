package ldap

// A search for a user's groups silently leaves out those that access rules hide, or that the
// settings miss. This file examines a single group, to tell such cases apart.

import (
	"fmt"
	"regexp"

	goldap "github.com/go-ldap/ldap/v3"
)

// GroupState says whether the members of a group can be found, in words for the operator.
type GroupState string

// GroupAbsent and GroupEmpty also result from ordinary changes of the directory.
const (
	GroupSearchable GroupState = "can be searched"
	GroupAbsent     GroupState = "is deleted, moved or hidden"
	GroupEmpty      GroupState = "has no visible member"
	GroupHidden     GroupState = "hides its members from ldap.bind-dn"
	GroupExcluded   GroupState = "is not matched by ldap.group-base and ldap.group-filter"
)

const hasMembers = "(|(member=*)(uniqueMember=*)(memberUid=*))"

// userItem matches a comparison with the user in the group filter. Its group is the attribute.
var userItem = regexp.MustCompile(`\((\w[\w.;-]*)(?::[\w.:-]*)?=[^()]*%[ds][^()]*\)`)

// GroupState examines the group with a DN.
func (c *Conn) GroupState(dn string) (GroupState, error) {
	if !within(dn, c.cfg.GroupBase) {
		return GroupExcluded, nil
	}
	if found, err := c.groupMatches(dn, userItem.ReplaceAllString(c.cfg.GroupFilter, "(${1}=*)")); err != nil || found {
		return GroupSearchable, err
	}
	if found, err := c.groupMatches(dn, "(objectClass=*)"); err != nil || !found {
		return GroupAbsent, err
	}
	if hidden, err := c.hidesMembers(dn); err != nil || hidden {
		return GroupHidden, err
	}
	if c.groupsFound[dn] { // this includes primary groups, which list no members
		return GroupSearchable, nil
	}
	if found, err := c.groupMatches(dn, hasMembers); err != nil || found {
		return GroupExcluded, err
	}
	return GroupEmpty, nil
}

func (c *Conn) groupMatches(dn, filter string) (bool, error) {
	entry, err := c.read(dn, c.cfg.GroupBase, filter, noAttributes)
	if hasCode(err, goldap.LDAPResultReferral, goldap.LDAPResultInsufficientAccessRights) {
		return false, nil
	}
	return entry != nil, err
}

// hidesMembers uses Compare requests, which report a lack of rights where a search does not.
func (c *Conn) hidesMembers(dn string) (bool, error) {
	// A refusal proves nothing if the account may not compare at all.
	if refused, err := c.refusesCompare(dn, "objectClass", "top"); err != nil || refused {
		return false, err
	}
	for _, item := range userItem.FindAllStringSubmatch(c.cfg.GroupFilter, -1) {
		if refused, err := c.refusesCompare(dn, item[1], "cn=anybody"); err != nil || refused {
			return refused, err
		}
	}
	return false, nil
}

func (c *Conn) refusesCompare(dn, attribute, value string) (bool, error) {
	defer c.limitTime()()
	_, err := c.client.Compare(dn, attribute, value)
	if c.client.IsClosing() || hasCode(err, goldap.ErrorNetwork, goldap.LDAPResultBusy, goldap.LDAPResultUnavailable) {
		return false, fmt.Errorf("the LDAP server did not compare the attribute %s of %s", attribute, dn)
	}
	return hasCode(err, goldap.LDAPResultInsufficientAccessRights), nil
}

// DenyError returns the permanent error for a group in this state whose Deny would be lost.
func (s GroupState) DenyError(dn string) error {
	return permanentf("the group %s has a Deny, but %s: correct that, so that the Deny keeps applying", dn, s)
}
