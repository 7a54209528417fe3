package config

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"minikv/internal/units"
)

// ConsoleOff is the value of console.address that turns the console off.
const ConsoleOff = "off"

// ConsoleSessionMax is the maximum of the setting console.session-duration.
const ConsoleSessionMax = 720 * time.Hour

// Console has the settings of the web console.
type Console struct {
	// Address is the listen address of a separate port for the console. It is empty if there is no
	// such port, and ConsoleOff if the console is disabled.
	Address         string
	URL             string // public URL without a final slash; empty if unknown
	Plaintext       bool
	Redirect        bool
	SessionDuration time.Duration

	// These fields configure single sign-on with an OpenID Connect provider.
	Issuer, ClientID, ClientSecret, Label string
	Scopes, Roles                         []string
}

// HasPort reports whether the console has a port of its own.
func (c *Console) HasPort() bool { return c.Address != "" && c.Address != ConsoleOff }

const allowedBaseURL = "an http or https URL without a query"

func parseConsoleAddress(s string) (string, error) {
	if units.IsOff(s) {
		return ConsoleOff, nil
	}
	return parseAddrOrNone(s)
}

// ParseBaseURL checks a URL to which paths are appended, and removes its final slash.
func ParseBaseURL(s string) (string, error) {
	if _, err := parseURL(s); err != nil {
		return "", err
	}
	if u, _ := url.Parse(s); u.User != nil || strings.ContainsAny(s, "?#") {
		return "", errValue
	}
	return strings.TrimRight(s, "/"), nil
}

// parseIssuer checks the URL of an OpenID Connect issuer. It keeps a final slash, which is part of
// the issuer's identifier.
func parseIssuer(s string) (string, error) {
	if _, err := ParseBaseURL(s); err != nil || s == "" {
		return "", err
	}
	if u, _ := url.Parse(s); u.Scheme != "https" && !LoopbackAddress(strings.TrimSuffix(u.Host, ":"+u.Port())+":0") {
		return "", reason("it does not use https")
	}
	if strings.Contains(s, "/.well-known/") {
		return "", reason("it is the URL of the discovery document; remove /.well-known/openid-configuration")
	}
	return s, nil
}

func parseWords(s string) ([]string, error) {
	return strings.Fields(strings.ReplaceAll(s, ",", " ")), nil
}

func (c *Config) validateConsole() error {
	o := &c.Console
	switch {
	case o.HasPort() && !strings.HasSuffix(o.Address, ":0") && (o.Address == c.S3 || o.Address == c.REST):
		return fmt.Errorf("console.address: %q is also the address of s3 or rest; allowed: a different address", o.Address)
	case o.HasPort() && !LoopbackAddress(o.Address) && (c.Dev || c.RootPassword == DevSecretKey):
		return fmt.Errorf("console.address: %q with dev mode or its well-known password; allowed: a loopback address", o.Address)
	case (o.Issuer == "") != (o.ClientID == ""):
		return errors.New("console.oidc.issuer and console.oidc.client-id: only one is set; allowed: both or neither")
	case o.Issuer == "" && (o.ClientSecret != "" || len(o.Roles) > 0):
		return errors.New("console.oidc.client-secret or console.oidc.roles is set without console.oidc.issuer; allowed: only with an issuer")
	}
	return nil
}
