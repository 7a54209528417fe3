package ldap

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	goldap "github.com/go-ldap/ldap/v3"

	"minikv/internal/lazyregexp"
)

// activeDirectoryAttributes are requested for every user. Other servers ignore them.
var activeDirectoryAttributes = []string{"primaryGroupID", "sAMAccountType", "tokenGroups", "accountExpires", "userAccountControl"}

const (
	accountDisabled = 2 // a bit of userAccountControl

	// accountExpires counts ticks since the year 1601.
	ticksPerSecond    = 10_000_000
	secondsBefore1970 = 11_644_473_600
)

func has(entry *goldap.Entry, attribute string) bool {
	return len(entry.GetEqualFoldAttributeValues(attribute)) > 0
}

func isActiveDirectory(entry *goldap.Entry) bool {
	return has(entry, "objectGUID") && (has(entry, "primaryGroupID") || has(entry, "sAMAccountType"))
}

// checkActiveDirectory returns an error if an account's groups, state or expiry are hidden. Every
// account has them, except that the global catalog has no expiry.
func (c *Config) checkActiveDirectory(entry *goldap.Entry) error {
	if !isActiveDirectory(entry) {
		return nil
	}
	if c.GroupFilter != "" && !has(entry, "tokenGroups") {
		return permanentf("cannot read tokenGroups of %s: add ldap.bind-dn to the Windows Authorization Access Group", entry.DN)
	}
	if !has(entry, "userAccountControl") {
		return errHidden("userAccountControl", entry)
	}
	_, port := c.hostAndPort()
	globalCatalog := port == "3268" || port == "3269"
	if !globalCatalog && !has(entry, "accountExpires") {
		return errHidden("accountExpires", entry)
	}
	return nil
}

// isInactive reports whether an account is disabled or has expired. A malformed attribute is an
// error, unless the other one already locks the account out.
func isInactive(entry *goldap.Entry, now time.Time) (bool, error) {
	control, errControl := integerOf(entry, "userAccountControl")
	ticks, errTicks := integerOf(entry, "accountExpires")
	endless := ticks == 0 || ticks == -1 // scripts write -1 for the largest value
	expired := !endless && ticks/ticksPerSecond-secondsBefore1970 <= now.Unix()
	if expired || control&accountDisabled != 0 {
		return true, nil
	}
	return false, errors.Join(errControl, errTicks)
}

// integerOf returns the value of a numeric attribute, or 0 if it is absent or malformed.
func integerOf(entry *goldap.Entry, attribute string) (int64, error) {
	values := entry.GetEqualFoldAttributeValues(attribute)
	if len(values) == 0 {
		return 0, nil
	}
	n, err := strconv.ParseInt(values[0], 10, 64)
	if err != nil || len(values) > 1 {
		return 0, permanentf("the attribute %s of %s is %.40q; allowed: one integer", attribute, entry.DN, strings.Join(values, ", "))
	}
	return n, nil
}

// memberItem matches the test of membership in the group filter, with or without a matching rule.
var memberItem = lazyregexp.New(`\((?i:member|uniqueMember|memberUid)(:[\w.:-]*)?=[^()]*%[ds][^()]*\)`)

// withTokenGroups widens a group filter's test of membership to the groups that Active Directory
// has computed for an entry. Only those include the primary group and the groups that contain it.
// The filter's other conditions still apply.
func withTokenGroups(filter string, entry *goldap.Entry) string {
	var items strings.Builder
	for _, sid := range entry.GetEqualFoldRawAttributeValues("tokenGroups") {
		items.WriteString("(objectSid=")
		for _, b := range sid { // all bytes are escaped, so that none is taken for a placeholder
			fmt.Fprintf(&items, `\%02x`, b)
		}
		items.WriteString(")")
	}
	if items.Len() == 0 {
		return filter
	}
	return memberItem.ReplaceAllString(filter, "(|${0}"+items.String()+")")
}
