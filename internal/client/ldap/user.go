package ldap

import (
	"encoding/hex"
	"slices"
	"strings"
	"time"

	goldap "github.com/go-ldap/ldap/v3"
)

// loginsMax limits the logins of one entry for which groups are searched.
const loginsMax = 256

// User is a user's entry in the directory.
type User struct {
	DN string
	// Login comes from the entry, and not from what was typed, so that a user cannot avoid a policy
	// by spelling the name differently.
	Login  string
	UUID   string   // empty if the entry has neither entryUUID nor objectGUID
	Groups []string // sorted DNs
	// Inactive marks an account that is disabled or has expired. It has no Login and no Groups, and
	// only KnownUser returns it.
	Inactive bool
}

// UserByLogin returns the active user with a login, or nil unless exactly one entry matches.
func (c *Conn) UserByLogin(login string) (*User, error) {
	dns, err := c.entriesWithLogin(login)
	if err != nil || len(dns) != 1 {
		return nil, err
	}
	return c.UserByDN(dns[0])
}

// UserByDN returns the active user with a DN. It returns nil if the user filter does not find that
// entry, or if another entry has the same login.
func (c *Conn) UserByDN(dn string) (*User, error) {
	user, err := c.KnownUser(dn, "")
	if user == nil || user.Inactive {
		return nil, err
	}
	return user, nil
}

// KnownUser is like UserByDN, but also returns an inactive user, and one that shares knownLogin
// with another entry: of two such users, the one who had the login first keeps access.
func (c *Conn) KnownUser(dn, knownLogin string) (*User, error) {
	items := loginItem.FindAllStringSubmatch(c.cfg.UserFilter, -1)
	attributes := append([]string{"entryUUID", "objectGUID"}, activeDirectoryAttributes...)
	for _, item := range items {
		attributes = append(attributes, item[1])
	}
	entry, err := c.read(dn, c.cfg.UserBase, loginItem.ReplaceAllString(c.cfg.UserFilter, "(${1}=${2}*${3})"), attributes)
	if err != nil || entry == nil {
		return nil, err
	}
	user := &User{DN: entry.DN, UUID: uuidOf(entry)}
	if user.Inactive, err = isInactive(entry, time.Now()); err != nil {
		return nil, err
	}
	if user.Inactive {
		return user, nil
	}
	if err := c.cfg.checkActiveDirectory(entry); err != nil {
		return nil, err
	}
	logins, err := c.readLogins(entry, items)
	if err != nil {
		return nil, err
	}
	user.Login = logins[0]
	holders, err := c.entriesWithLogin(user.Login)
	taken := len(holders) > 1 && user.Login != knownLogin
	if err != nil || taken || !containsDN(holders, user.DN) {
		return nil, err
	}
	if user.Groups, err = c.groupsOf(entry, logins); err != nil {
		return nil, err
	}
	return user, nil
}

func uuidOf(entry *goldap.Entry) string {
	if uuid := entry.GetEqualFoldAttributeValue("entryUUID"); uuid != "" {
		return uuid
	}
	return hex.EncodeToString(entry.GetEqualFoldRawAttributeValue("objectGUID"))
}

func (c *Conn) entriesWithLogin(login string) (dns []string, err error) {
	dns, _, err = c.searchBases(c.cfg.UserBase, expand(c.cfg.UserFilter, login, ""))
	return dns, err
}

func containsDN(dns []string, dn string) bool {
	return slices.ContainsFunc(dns, func(other string) bool { return SameDN(other, dn) })
}

func errHidden(attribute string, entry *goldap.Entry) error {
	return permanentf("cannot read the attribute %s of %s: allow ldap.bind-dn to read it", attribute, entry.DN)
}

// readLogins returns an entry's logins, beginning with the one that names the user. There is at
// least one, and they are complete if the groups depend on them.
func (c *Conn) readLogins(entry *goldap.Entry, items [][]string) (logins []string, err error) {
	for _, item := range items {
		logins = append(logins, loginsIn(entry.GetEqualFoldAttributeValues(item[1]), item, entry.DN)...)
	}
	if len(logins) > 0 && !c.cfg.groupsListLogins() {
		return logins, nil
	}
	for _, item := range items {
		if has(entry, item[1]) {
			continue
		}
		values, err := c.readAttribute(entry, item[1])
		if err != nil {
			return nil, err
		}
		logins = append(logins, loginsIn(values, item, entry.DN)...)
	}
	if len(logins) == 0 {
		return nil, errHidden(items[0][1], entry)
	}
	return logins, nil
}

// readAttribute requests one attribute alone, because the server may return it under another name,
// such as uid for userid. An attribute that can be searched but not read is an error.
func (c *Conn) readAttribute(entry *goldap.Entry, name string) (values []string, err error) {
	found, err := c.read(entry.DN, c.cfg.UserBase, "("+name+"=*)", []string{name})
	if err != nil || found == nil {
		return nil, err
	}
	for _, attribute := range found.Attributes {
		values = append(values, attribute.Values...)
	}
	if len(values) == 0 {
		return nil, errHidden(name, entry)
	}
	return values, nil
}

// loginsIn returns the logins with which an item of the user filter matches one of the values. The
// value that is in the DN comes first.
func loginsIn(values, item []string, dn string) (logins []string) {
	before, after := item[2], item[3]
	for _, value := range slices.Sorted(slices.Values(values)) {
		end := len(value) - len(after)
		fits := end > len(before) && strings.EqualFold(value[:len(before)], before) && strings.EqualFold(value[end:], after)
		if !fits {
			continue
		}
		if Fold(value) == FirstValue(dn) {
			logins = slices.Insert(logins, 0, value[len(before):end])
		} else {
			logins = append(logins, value[len(before):end])
		}
	}
	return logins
}

// groupsOf returns the sorted DNs of all groups of an entry, under whichever login they list it.
func (c *Conn) groupsOf(entry *goldap.Entry, logins []string) ([]string, error) {
	filter := withTokenGroups(c.cfg.GroupFilter, entry)
	groups, err := c.searchGroups(expand(filter, logins[0], entry.DN))
	if err != nil || !c.cfg.groupsListLogins() {
		return groups, err
	}
	if len(logins) > loginsMax {
		return nil, permanentf("%s has %d logins; allowed: %d", entry.DN, len(logins), loginsMax)
	}
	for _, login := range logins[1:] {
		more, err := c.searchGroups(expand(filter, login, entry.DN))
		if err != nil {
			return nil, err
		}
		more = slices.DeleteFunc(more, func(dn string) bool { return slices.Contains(groups, dn) })
		if len(more) == 0 {
			continue
		}
		owns, err := c.ownsLogin(entry.DN, login)
		if err != nil {
			return nil, err
		}
		if owns {
			groups = append(groups, more...)
		}
	}
	if limit := entriesMax * len(splitBases(c.cfg.GroupBase)); len(groups) > limit {
		return nil, permanentf("%s has %d groups; allowed: %d", entry.DN, len(groups), limit)
	}
	slices.Sort(groups)
	return groups, nil
}

// ownsLogin reports whether a group that lists a login means the entry with a DN. A login that
// several entries have belongs to the one that is named after it. Without such an entry it is an
// error, because a guess could add another user's Allow, or drop a Deny.
func (c *Conn) ownsLogin(dn, login string) (bool, error) {
	holders, err := c.entriesWithLogin(login)
	if err != nil || !containsDN(holders, dn) {
		return false, err
	}
	if len(holders) > 1 {
		holders = slices.DeleteFunc(holders, func(holder string) bool { return FirstValue(holder) != Fold(login) })
	}
	if len(holders) != 1 {
		return false, permanentf("a group lists the login %q, which %s shares with another entry: make it unique", login, dn)
	}
	return SameDN(holders[0], dn), nil
}
