package node

import (
	"fmt"
	"io"
	"net"
	"os"
	"strings"

	"minikv/gateway/iam"
	"minikv/internal/config"
	"minikv/internal/node/process"
)

// rootName is what root's ids are made of, so that root keeps its buckets when its access key
// changes. No access key has parentheses.
const rootName = "(root)"

// loadUsers finds root's credentials and the configured users; root comes first.
func (n *Node) loadUsers(cfg *config.Config) ([]iam.User, error) {
	key, secret := cfg.RootUser, cfg.RootPassword
	switch {
	case cfg.Dev:
		key, secret = config.DevAccessKey, config.DevSecretKey
	case key == "":
		stored, made, err := n.dir.Credentials()
		if err != nil {
			return nil, err
		}
		key, secret = stored.AccessKey, stored.SecretKey
		n.newCredentials = n.newCredentials || made
	}
	if cfg.RootUserOld == key && cfg.RootPasswordOld != secret {
		return nil, badSetting("root-user-old: %q is the current root access key, with a different secret; allowed: a previous access key, or none", key)
	}
	id, account := config.DefaultIDs(rootName)
	users := []iam.User{{
		Account:   iam.Account{AccessKey: key, CanonicalID: id, AccountID: account, DisplayName: "root", Root: true},
		SecretKey: secret,
	}}
	addOldKey := func(key, secret string) { // of the account before
		if key != "" {
			u := users[len(users)-1]
			u.AccessKey, u.SecretKey = key, secret
			users = append(users, u)
		}
	}
	addOldKey(cfg.RootUserOld, cfg.RootPasswordOld)
	for _, u := range cfg.Users {
		if u.AccessKey == key || u.OldAccessKey == key || u.CanonicalID == id || u.AccountID == account {
			return nil, badSetting("users: %q has the same access key or ID as root; allowed: a unique access key and ID", u.AccessKey)
		}
		users = append(users, iam.User{
			Account: iam.Account{
				AccessKey: u.AccessKey, CanonicalID: u.CanonicalID, AccountID: u.AccountID, DisplayName: u.DisplayName, Email: u.Email,
			},
			SecretKey: u.SecretKey,
		})
		addOldKey(u.OldAccessKey, u.OldSecretKey)
	}
	return users, nil
}

// printCredentials shows new credentials, once, with lines to paste. They make a profile of
// their own: the default one may be of a real cloud. The journal, which others read, gets only
// the name of their file.
func (n *Node) printCredentials(out io.Writer) {
	if process.IntoJournal(out, os.Stderr, os.Getenv("JOURNAL_STREAM")) {
		fmt.Fprintf(out, "New root credentials: %s\n", n.dir.CredentialsFile())
		return
	}
	key, secret := n.users[0].AccessKey, n.users[0].SecretKey
	scheme := "http"
	if n.cfg.TLS() {
		scheme = "https"
	}
	fmt.Fprintf(out, `New root credentials, kept in %s and shown only now:

  aws configure set aws_access_key_id %s --profile minikv
  aws configure set aws_secret_access_key %s --profile minikv
  aws configure set region %s --profile minikv
  aws --profile minikv --endpoint-url %s://%s s3 ls

`, n.dir.CredentialsFile(), key, secret, n.cfg.Region, scheme, Reachable(n.s3L.Addr().String()))
	if os.Getpid() == 1 { // of a container, to which all clients are on other machines: Basic is refused
		return
	}
	fmt.Fprintf(out, `  echo hello | curl -u %[1]s:%[2]s -T - %[3]s://%[4]s/greeting
  curl -u %[1]s:%[2]s %[3]s://%[4]s/greeting

`, key, secret, scheme, Reachable(n.restL.Addr().String()))
}

// Reachable is an address to paste for a listen address.
func Reachable(addr string) string {
	for _, any := range []string{"0.0.0.0:", "[::]:", ":"} {
		if port, ok := strings.CutPrefix(addr, any); ok {
			return "127.0.0.1:" + port
		}
	}
	return addr
}

// describeAddr is where a listener is reached, for people.
func describeAddr(addr net.Addr) string {
	if to := Reachable(addr.String()); to != addr.String() {
		return to + " (and this machine's other addresses)"
	}
	return addr.String()
}
