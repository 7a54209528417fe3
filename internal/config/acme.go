package config

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"minikv/internal/lazyregexp"
	"minikv/internal/units"
)

// ACME holds the settings for a certificate that the server obtains and renews itself.
type ACME struct {
	Domains   []string // in lower case, without repetitions
	Directory string
	CA        string
	Address   string
}

// On reports whether ACME is configured.
func (a *ACME) On() bool { return len(a.Domains) > 0 }

const (
	letsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"
	caddyRemedy = `see "Run minikv behind Caddy" in docs/guides/tls-and-proxies.md`
)

var acmeSettings = []*setting{
	{key: "acme.domain", typ: "list", def: "", group: groupACME, allowed: "host names such as s3.example.com, separated by commas",
		usage: "public host name for HTTPS with an automatic certificate; needs port 80, and accepts the CA's terms of service",
		set:   fieldSetter(func(c *Config) *[]string { return &c.ACME.Domains }, parseACMEDomains)},
	{key: "acme.address", typ: "address", def: ":80", group: groupACME, allowed: allowedAddr,
		usage: "listen address for the CA's challenges, to which port 80 of acme.domain must lead",
		set:   fieldSetter(func(c *Config) *string { return &c.ACME.Address }, parseAddr)},
	{key: "acme.directory", typ: "url", def: letsEncrypt, group: groupACME, allowed: "an https URL without a password",
		usage: "ACME directory of the CA for acme.domain",
		set:   fieldSetter(func(c *Config) *string { return &c.ACME.Directory }, parseACMEDirectory)},
	{key: "acme.ca", typ: "path", def: "", group: groupACME, allowed: "a path",
		usage: "PEM file, or directory of PEM files, with additional CAs for the connection to acme.directory",
		set:   fieldSetter(func(c *Config) *string { return &c.ACME.CA }, anyText)},
}

func init() {
	at := slices.IndexFunc(settings, func(s *setting) bool { return s.group == groupAccess })
	settings = slices.Insert(settings, at, acmeSettings...)
}

var qualifiedName = lazyregexp.New(`^([a-z0-9]([a-z0-9-]*[a-z0-9])?\.)+[a-z]([a-z0-9-]*[a-z0-9])?$`)

func parseACMEDomains(s string) (names []string, _ error) {
	if units.IsOff(s) {
		return nil, nil
	}
	for _, name := range parseList(strings.ToLower(s)) {
		name = strings.TrimSuffix(name, ".")
		ip, _ := netip.ParseAddr(strings.Trim(name, "[]")) // invalid for a host name
		switch {
		case strings.Contains(name, "*"):
			return nil, reason("a wildcard needs a DNS challenge, which minikv lacks; " + caddyRemedy)
		case ip.IsValid():
			return nil, reason("it is an IP address; without a host name, use minikv cert and tls-cert")
		case !qualifiedName.MatchString(name):
			return nil, reason("a name needs a dot, and must be ASCII without a scheme or port")
		case !slices.Contains(names, name):
			names = append(names, name)
		}
	}
	return names, nil
}

func parseACMEDirectory(s string) (string, error) {
	u, err := url.Parse(s)
	if err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil {
		return "", errValue
	}
	return s, nil
}

func (c *Config) validateACME() error {
	a := &c.ACME
	sharesAddress := slices.Contains([]string{c.S3, c.REST, c.Console.Address}, a.Address) && !strings.HasSuffix(a.Address, ":0")
	switch {
	case !a.On():
		if a.CA != "" || (a.Directory != "" && a.Directory != letsEncrypt) {
			c.warn("acme.domain is not set, so the other acme settings have no effect")
		}
	case c.Clustered():
		return errors.New("acme.domain: in a cluster, the CA's challenge could reach another node; allowed: a single server. " +
			"For a cluster, " + caddyRemedy)
	case c.TLS():
		return fmt.Errorf("acme.domain with tls-cert: %q; allowed: one of them", c.TLSCert)
	case sharesAddress:
		return fmt.Errorf("acme.address: %q is also the address of an API or the console; allowed: a port of its own", a.Address)
	case LoopbackAddress(c.S3):
		c.warn("acme.domain is set, but only this machine can reach the S3 API; to serve others, set s3 to :443")
	}
	return nil
}
