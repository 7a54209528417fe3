package ldap

import (
	"fmt"
	"slices"
	"strings"

	goldap "github.com/go-ldap/ldap/v3"

	"minikv/internal/lazyregexp"
)

// entriesMax limits the result of a search, and so the groups of a user. A longer result is an
// error, because a group that is left out may have a Deny.
const entriesMax = 1024

// noAttributes requests only the DNs of entries (RFC 4511, section 4.5.1.8).
var noAttributes = []string{"1.1"}

// notAGroup matches the classes of entries that are mistaken for groups. A policy on such an entry
// would apply to nobody.
var notAGroup = lazyregexp.New(`(?i)^(organizationalUnit|organization|container|domain|person|inetOrgPerson|account)$`)

// Group returns the directory's spelling of a group's DN, or "" if the group base has no such
// group.
func (c *Conn) Group(dn string) (string, error) {
	entry, err := c.read(dn, c.cfg.GroupBase, "(objectClass=*)", []string{"objectClass"})
	if err != nil || entry == nil || slices.ContainsFunc(entry.GetEqualFoldAttributeValues("objectClass"), notAGroup.MatchString) {
		return "", err
	}
	return entry.DN, nil
}

// CheckBases returns an error unless all user and group bases can be read. Without this check, a
// part of the directory that is missing or hidden would look as if its users had been removed.
func (c *Conn) CheckBases() error {
	for _, base := range splitBases(c.cfg.UserBase + ";" + c.cfg.GroupBase) {
		if _, err := c.search(base, goldap.ScopeBaseObject, "(objectClass=*)", noAttributes); err != nil {
			return fmt.Errorf("%w (check ldap.user-base, ldap.group-base and the rights of ldap.bind-dn)", err)
		}
	}
	return nil
}

func expand(filter, login, dn string) string {
	return strings.NewReplacer("%s", goldap.EscapeFilter(login), "%d", goldap.EscapeFilter(dn)).Replace(filter)
}

// read returns the entry with a DN, or nil unless it lies within bases and matches filter.
func (c *Conn) read(dn, bases, filter string, attributes []string) (*goldap.Entry, error) {
	if !within(dn, bases) {
		return nil, nil
	}
	result, err := c.search(dn, goldap.ScopeBaseObject, filter, attributes)
	if goldap.IsErrorAnyOf(err, goldap.LDAPResultNoSuchObject, goldap.LDAPResultInvalidDNSyntax) {
		return nil, nil
	}
	if err != nil || len(result.Entries) == 0 {
		return nil, err
	}
	return result.Entries[0], nil
}

// searchBases returns the sorted DNs of the entries below bases that match filter, and the URLs of
// the parts that were not searched because other servers have them.
func (c *Conn) searchBases(bases, filter string) (dns, referrals []string, err error) {
	for _, base := range splitBases(bases) {
		result, err := c.search(base, goldap.ScopeWholeSubtree, filter, noAttributes)
		if err != nil {
			return nil, nil, err
		}
		referrals = append(referrals, result.Referrals...)
		for _, entry := range result.Entries {
			dns = append(dns, entry.DN)
		}
	}
	slices.Sort(dns)
	return slices.Compact(dns), referrals, nil // the bases may overlap
}

func (c *Conn) search(base string, scope int, filter string, attributes []string) (*goldap.SearchResult, error) {
	defer c.limitTime()()
	result, err := c.client.Search(&goldap.SearchRequest{
		BaseDN: strings.TrimLeft(base, " "), Scope: scope, Filter: filter, Attributes: attributes, SizeLimit: entriesMax, EnforceSizeLimit: true,
	})
	if err != nil {
		return nil, fmt.Errorf("the LDAP search in %s failed: %w", base, err)
	}
	return result, nil
}
