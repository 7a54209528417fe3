package node

import (
	"fmt"
	"io"
	"net/url"

	"minikv/gateway"
	"minikv/internal/config"
)

// consoleOptions converts the settings of the web console to gateway options. It returns nil if
// this node has no console.
func (n *Node) consoleOptions() *gateway.ConsoleOptions {
	c := &n.cfg.Console
	if c.Address == config.ConsoleOff || !n.cfg.Has(config.RoleGateway) {
		return nil
	}
	opt := &gateway.ConsoleOptions{
		Listener: n.consoleL, S3URL: n.cfg.S3URL, Plaintext: c.Plaintext, NoRedirect: !c.Redirect, SessionDuration: c.SessionDuration,
		OIDC: gateway.ConsoleOIDC{
			Issuer: c.Issuer, ClientID: c.ClientID, ClientSecret: c.ClientSecret, Label: c.Label, Scopes: c.Scopes, Roles: c.Roles,
		},
	}
	if c.URL != "" {
		opt.URL, _ = url.Parse(c.URL + "/") // the configuration has already validated the URL
	}
	return opt
}

// announceConsole prints the URL of the web console.
func (n *Node) announceConsole(out io.Writer, scheme string) {
	switch c := &n.cfg.Console; {
	case c.Address == config.ConsoleOff:
	case c.URL != "":
		fmt.Fprintf(out, "Console %s/\n", c.URL)
	case n.consoleL != nil:
		fmt.Fprintf(out, "Console %s://%s/\n", scheme, Reachable(n.consoleL.Addr().String()))
	default:
		fmt.Fprintf(out, "Console %s://%s/console/\n", scheme, Reachable(n.restL.Addr().String()))
	}
}
