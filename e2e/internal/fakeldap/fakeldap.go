// Package fakeldap is an LDAP server in memory, for the tests that cannot start slapd: the
// simulator, and those that need only Go. It understands only the requests that minikv sends with
// the settings of [Server.Env]. The tests in e2e/iam/ldap use a real server.
package fakeldap

import (
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	ber "github.com/go-asn1-ber/asn1-ber"
	goldap "github.com/go-ldap/ldap/v3"
	"github.com/stretchr/testify/require"

	"minikv/internal/client/ldap"
)

// Password is the password of every user.
const Password = "directory-password"

const base = "dc=test"

// GroupDN returns the DN of a group. Every group exists.
func GroupDN(name string) string { return "cn=" + name + "," + base }

// Server is the directory. It is safe for concurrent use.
type Server struct {
	Down     atomic.Bool  // makes the server close each connection at its next request
	Binds    atomic.Int64 // counts the passwords that the server has received
	address  string
	users    sync.Map // the names of each login's groups
	failures sync.Map // the result code of the search for each login's groups
}

// Serve serves an empty directory until l is closed.
func Serve(l net.Listener) *Server {
	s := &Server{address: l.Addr().String()}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go s.serve(conn)
		}
	}()
	return s
}

// Start serves a directory with the given users on loopback until the test ends.
func Start(t testing.TB, logins ...string) *Server {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	s := Serve(l)
	for _, login := range logins {
		s.SetUser(login)
	}
	return s
}

// Config returns the configuration of a gateway that uses the server.
func (s *Server) Config() ldap.Config {
	return ldap.Config{Address: s.address, TLS: ldap.NoTLS, UserBase: base, UserFilter: "(uid=%s)", GroupBase: base, GroupFilter: "(memberUid=%s)"}
}

// Env returns Config as environment variables.
func (s *Server) Env() map[string]string {
	c := s.Config()
	return map[string]string{
		"MINIKV_LDAP_ADDRESS": c.Address, "MINIKV_LDAP_TLS": c.TLS, "MINIKV_LDAP_USER_BASE": c.UserBase,
		"MINIKV_LDAP_GROUP_BASE": c.GroupBase, "MINIKV_LDAP_GROUP_FILTER": c.GroupFilter,
	}
}

// SetUser adds a user, or replaces its groups.
func (s *Server) SetUser(login string, groups ...string) { s.users.Store(login, groups) }

// RemoveUser removes a user.
func (s *Server) RemoveUser(login string) { s.users.Delete(login) }

// FailGroups makes the search for a user's groups end with a result code, after its entries. The
// code 0 is success.
func (s *Server) FailGroups(login string, code int) { s.failures.Store("(memberUid="+login+")", code) }

func (s *Server) serve(conn net.Conn) {
	defer conn.Close()
	for {
		message, err := ber.ReadPacket(conn)
		if err != nil || s.Down.Load() {
			return
		}
		for _, response := range s.respond(message.Children[1]) {
			if _, err := conn.Write(sequence(message.Children[0], response).Bytes()); err != nil {
				return
			}
		}
	}
}

func (s *Server) respond(request *ber.Packet) (responses []*ber.Packet) {
	if request.Tag == goldap.ApplicationBindRequest {
		s.Binds.Add(1)
		if request.Children[2].Data.String() != Password {
			return []*ber.Packet{result(goldap.ApplicationBindResponse, goldap.LDAPResultInvalidCredentials)}
		}
		return []*ber.Packet{result(goldap.ApplicationBindResponse, goldap.LDAPResultSuccess)}
	}
	filter, _ := goldap.DecompileFilter(request.Children[6]) // an invalid filter finds nothing
	for _, dn := range s.search(request.Children[0].Data.String(), filter) {
		attributes := sequence(
			sequence(text("uid"), sequence(text(ldap.FirstValue(dn)))),
			sequence(text("entryUUID"), sequence(text(dn))), // a user who returns is the same person
		)
		responses = append(responses, constructed(ber.ClassApplication, goldap.ApplicationSearchResultEntry, text(dn), attributes))
	}
	if code, ok := s.failures.Load(filter); ok {
		return append(responses, result(goldap.ApplicationSearchResultDone, code.(int)))
	}
	return append(responses, result(goldap.ApplicationSearchResultDone, goldap.LDAPResultSuccess))
}

func (s *Server) search(dn, filter string) (found []string) {
	attribute, login, _ := strings.Cut(strings.Trim(filter, "()"), "=")
	if login == "*" {
		login = ldap.FirstValue(dn)
	}
	switch groups, exists := s.users.Load(login); {
	case attribute == "objectClass", filter == "(memberUid=*)":
		return []string{dn}
	case exists && attribute == "uid":
		return []string{"uid=" + login + "," + base}
	case exists:
		for _, name := range groups.([]string) {
			found = append(found, GroupDN(name))
		}
	}
	return found
}

func text(s string) *ber.Packet {
	return ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, s, "")
}

func constructed(class ber.Class, tag ber.Tag, children ...*ber.Packet) *ber.Packet {
	p := ber.Encode(class, ber.TypeConstructed, tag, nil, "")
	for _, child := range children {
		p.AppendChild(child)
	}
	return p
}

func sequence(children ...*ber.Packet) *ber.Packet {
	return constructed(ber.ClassUniversal, ber.TagSequence, children...)
}

func result(tag ber.Tag, code int) *ber.Packet {
	return constructed(ber.ClassApplication, tag, ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagEnumerated, code, ""), text(""), text(""))
}
