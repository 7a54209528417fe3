// Package ldap looks up users and groups in an LDAP directory, such as OpenLDAP or Active
// Directory, and checks their passwords. It stores nothing; gateway/identity keeps the rows.
//
// [Config] describes the directory, and [Config.Connect] opens a [Conn]. Begin with
// [Conn.UserByLogin].
package ldap

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	goldap "github.com/go-ldap/ldap/v3"
)

// These are the values of Config.TLS, apart from the default, which is TLS from the first byte.
const (
	StartTLS = "starttls"
	NoTLS    = "off"
)

// Worker is the name of the background worker that compares the stored users with the directory.
const Worker = "ldap"

// Config holds the ldap.* settings. Connect validates them, so that a mistake in them never keeps
// the server from starting.
type Config struct {
	Address    string // HOST or HOST:PORT
	TLS        string
	CA         string // a PEM file, or a directory of them, trusted in addition to the system's CAs
	SkipVerify bool

	BindDN, BindPassword string // the account that searches; anonymous without a password

	// A base is a list of DNs, separated by semicolons. In the filters, %s stands for the login. In
	// GroupFilter, %d stands for the user's DN.
	UserBase, UserFilter   string
	GroupBase, GroupFilter string

	SyncInterval time.Duration // how often the stored users are compared with the directory

	// Dial connects to the directory. The default is the operating system's network.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Enabled reports whether the operator has begun to configure a directory.
func (c *Config) Enabled() bool { return c.Address != "" || c.UserBase != "" }

// groupsListLogins reports whether groups name their members by login, as POSIX groups do.
func (c *Config) groupsListLogins() bool { return strings.Contains(c.GroupFilter, "%s") }

// loginItem matches a comparison with the login in the user filter, such as (mail=%s@example.org).
// Its groups are the attribute, and the text before and after the login.
var loginItem = regexp.MustCompile(`\((\w[\w.;-]*)(?::[\w.:-]*)?=([^()*%]*)%s([^()*%]*)\)`)

func (c *Config) validate() error {
	items := len(loginItem.FindAllString(c.UserFilter, -1))
	switch {
	case c.Address == "" || strings.Contains(c.Address, "/"):
		return fmt.Errorf("ldap.address is %q; allowed: HOST or HOST:PORT, with the protocol in ldap.tls", c.Address)
	case c.BindDN == "" && c.BindPassword != "":
		return errors.New("ldap.bind-password is set, but ldap.bind-dn is not")
	case len(splitBases(c.UserBase)) == 0:
		return errors.New("ldap.user-base is not set")
	case items == 0 || items != strings.Count(c.UserFilter, "%s"):
		return fmt.Errorf("ldap.user-filter is %q; allowed: a filter that compares an attribute with %%s, such as (uid=%%s)", c.UserFilter)
	case (len(splitBases(c.GroupBase)) == 0) != (c.GroupFilter == ""):
		return errors.New("only one of ldap.group-base and ldap.group-filter is set; allowed: both or neither")
	case c.GroupFilter != "" && !strings.Contains(c.GroupFilter, "%d") && !strings.Contains(c.GroupFilter, "%s"):
		return fmt.Errorf("ldap.group-filter is %q, which would put every user into every group; allowed: a filter with %%d or %%s", c.GroupFilter)
	}
	if err := validateSearch("user", c.UserBase, c.UserFilter); err != nil {
		return err
	}
	return validateSearch("group", c.GroupBase, c.GroupFilter)
}

// validateSearch checks the syntax of the settings ldap.KIND-base and ldap.KIND-filter.
func validateSearch(kind, bases, filter string) error {
	if _, err := goldap.CompileFilter(filter); filter != "" && err != nil {
		return fmt.Errorf("ldap.%s-filter %q is not an LDAP filter: %w", kind, filter, err)
	}
	for _, base := range splitBases(bases) {
		if NormalizeDN(base) == "" {
			return fmt.Errorf("ldap.%s-base has %q, which is not a DN", kind, base)
		}
	}
	return nil
}

func splitBases(list string) []string {
	return slices.DeleteFunc(strings.Split(list, ";"), func(base string) bool { return strings.TrimSpace(base) == "" })
}

// hostAndPort splits the address, and supplies the protocol's default port.
func (c *Config) hostAndPort() (host, port string) {
	if host, port, err := net.SplitHostPort(c.Address); err == nil {
		return host, port
	}
	if c.TLS == StartTLS || c.TLS == NoTLS {
		return strings.Trim(c.Address, "[]"), "389"
	}
	return strings.Trim(c.Address, "[]"), "636"
}
