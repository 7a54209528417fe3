package ldap

// minikv does not follow referrals, which would send the bind password to other servers. This file
// finds out whether that hides groups.

import (
	goldap "github.com/go-ldap/ldap/v3"

	"minikv/internal/lazyregexp"
)

// routineReferral matches the partitions to which every search from the root of an Active Directory
// domain refers. They have no security groups.
var routineReferral = lazyregexp.New(`(?i)^ldaps?://[^/]*/(DC=DomainDnsZones|DC=ForestDnsZones|(CN=Schema,)?CN=Configuration),DC=`)

// Referral returns the URL of the first referral that a search for a user's groups has met on this
// connection, or "". If there is one, the caller must call CheckNotReferred for each group that
// matters to it before it uses User.Groups.
func (c *Conn) Referral() string { return c.referral }

// CheckNotReferred returns an error if a group in the group base is on another server.
func (c *Conn) CheckNotReferred(group string) error {
	_, err := c.read(group, c.cfg.GroupBase, "(objectClass=*)", noAttributes)
	if hasCode(err, goldap.LDAPResultReferral) {
		return permanentf("the members of %s are unknown, because it is behind a referral: "+
			"let the LDAP server resolve the referral, or move the group back", group)
	}
	return err
}

// searchGroups returns the sorted DNs of the groups that match filter. It records them,
// and a referral.
func (c *Conn) searchGroups(filter string) ([]string, error) {
	dns, referrals, err := c.searchBases(c.cfg.GroupBase, filter)
	for _, dn := range dns {
		c.groupsFound[dn] = true
	}
	for _, url := range referrals {
		if c.referral == "" && !routineReferral.MatchString(url) {
			c.referral = url
		}
	}
	return dns, err
}
