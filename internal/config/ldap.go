package config

import (
	"slices"
	"strings"
	"time"

	"minikv/internal/client/ldap"
)

// ldapSettings accept any address, DN and filter. Package ldap checks those when it connects, so
// that a mistake degrades the status instead of keeping the store from starting.
var ldapSettings = []*setting{
	{key: "ldap.address", typ: "address", def: "", group: groupLDAP, allowed: "HOST or HOST:PORT",
		usage: "address of the LDAP or Active Directory server whose users can sign in; the default port is 636, or 389 with ldap.tls starttls or off",
		set:   fieldSetter(func(c *Config) *string { return &c.LDAP.Address }, anyText)},
	{key: "ldap.tls", typ: "string", def: "on", group: groupLDAP, allowed: "on, starttls or off",
		usage: "how the connection to the LDAP server is encrypted; off sends passwords in plaintext",
		set:   fieldSetter(func(c *Config) *string { return &c.LDAP.TLS }, parseLDAPTLS)},
	{key: "ldap.ca", typ: "path", def: "", group: groupLDAP, allowed: "a path",
		usage: "PEM file, or directory of PEM files, with additional CAs for the LDAP server's certificate",
		set:   fieldSetter(func(c *Config) *string { return &c.LDAP.CA }, anyText)},
	{key: "ldap.tls-skip-verify", typ: "bool", def: "false", group: groupLDAP, allowed: allowedBool,
		usage: "accept any certificate from the LDAP server",
		set:   fieldSetter(func(c *Config) *bool { return &c.LDAP.SkipVerify }, parseBool)},
	{key: "ldap.bind-dn", typ: "string", def: "", group: groupLDAP, allowed: "a DN",
		usage: "read-only account that searches the directory; if unset, searches are anonymous",
		set:   fieldSetter(func(c *Config) *string { return &c.LDAP.BindDN }, anyText)},
	{key: "ldap.bind-password", typ: "string", def: "", group: groupLDAP, secret: true, allowed: "any text",
		usage: "password of ldap.bind-dn",
		set:   fieldSetter(func(c *Config) *string { return &c.LDAP.BindPassword }, anyText)},
	{key: "ldap.user-base", typ: "string", def: "", group: groupLDAP, allowed: "DNs, separated by semicolons",
		usage: "where users are searched",
		set:   fieldSetter(func(c *Config) *string { return &c.LDAP.UserBase }, anyText)},
	{key: "ldap.user-filter", typ: "string", def: "(uid=%s)", group: groupLDAP, allowed: "an LDAP filter",
		usage: "filter that finds a user; %s stands for the login",
		set:   fieldSetter(func(c *Config) *string { return &c.LDAP.UserFilter }, anyText)},
	{key: "ldap.group-base", typ: "string", def: "", group: groupLDAP, allowed: "DNs, separated by semicolons",
		usage: "where groups are searched; requires ldap.group-filter",
		set:   fieldSetter(func(c *Config) *string { return &c.LDAP.GroupBase }, anyText)},
	{key: "ldap.group-filter", typ: "string", def: "", group: groupLDAP, allowed: "an LDAP filter",
		usage: "filter that finds the groups of a user; %d stands for the user's DN, and %s for the login",
		set:   fieldSetter(func(c *Config) *string { return &c.LDAP.GroupFilter }, anyText)},
	{key: "ldap.sync-interval", typ: "duration", def: "5m", group: groupLDAP, allowed: "a duration from 1s to 24h",
		usage: "how often groups are updated, and users who have left the directory are locked out",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.LDAP.SyncInterval }, durationIn(time.Second, 24*time.Hour))},
}

func init() {
	settings = slices.Insert(settings, slices.IndexFunc(settings, func(s *setting) bool { return s.group == groupBuckets }), ldapSettings...)
}

func parseLDAPTLS(s string) (string, error) {
	if strings.EqualFold(s, ldap.StartTLS) {
		return ldap.StartTLS, nil
	}
	if on, err := parseBool(s); on || err != nil {
		return "on", err
	}
	return ldap.NoTLS, nil
}
