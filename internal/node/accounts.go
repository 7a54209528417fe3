package node

import (
	"fmt"
	"io"
	"net"
	"os"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/internal/config"
	"minikv/internal/node/process"
)

// rootName is the name from which root's IDs are derived. It is not root's access key, so root
// keeps its buckets when that key changes. It cannot collide with an access key, which never
// contains parentheses.
const rootName = "(root)"

// RootAccount returns root's account, without an access key. It is the same in every store.
func RootAccount() iam.Account {
	id, account := config.DefaultIDs(rootName)
	return iam.Account{CanonicalID: id, AccountID: account, DisplayName: "root", Root: true}
}

// loadUsers returns root, followed by the configured users. An account with an old access key has a
// second entry for that key. If the settings have no root credentials, loadUsers reads them from
// the data directory, or generates them there.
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
	root := RootAccount()
	root.AccessKey = key
	users := []iam.User{{Account: root, SecretKey: secret}}
	addOldKey := func(key, secret string) { // adds a second access key for the user that was appended last
		if key != "" {
			u := users[len(users)-1]
			u.AccessKey, u.SecretKey = key, secret
			users = append(users, u)
		}
	}
	addOldKey(cfg.RootUserOld, cfg.RootPasswordOld)
	for _, u := range cfg.Users {
		if u.AccessKey == key || u.OldAccessKey == key || u.CanonicalID == root.CanonicalID || u.AccountID == root.AccountID {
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

// accountsWithoutKeys returns the IDs and names of the configured accounts. Unlike their secrets,
// these are also known to a node that is no gateway.
func accountsWithoutKeys(cfg *config.Config) *iam.Directory {
	users := []iam.User{{Account: RootAccount()}}
	for _, u := range cfg.Users {
		users = append(users, iam.User{Account: iam.Account{CanonicalID: u.CanonicalID, AccountID: u.AccountID, DisplayName: u.DisplayName}})
	}
	return iam.NewDirectory(users)
}

// printCredentials prints newly generated root credentials, with commands that the user can paste.
// The commands create a separate AWS profile, because the default profile may belong to a real AWS
// account. If out is the systemd journal, which other users can read, only the name of the
// credentials file is printed.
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
	// PID 1 means a container, whose clients never connect over loopback. Their Basic authentication
	// would be refused without TLS, so the curl examples are omitted.
	if os.Getpid() == 1 {
		return
	}
	fmt.Fprintf(out, `  echo hello | curl -u %[1]s:%[2]s -T - %[3]s://%[4]s/greeting
  curl -u %[1]s:%[2]s %[3]s://%[4]s/greeting

`, key, secret, scheme, Reachable(n.restL.Addr().String()))
}

// Reachable converts a listen address to one that a local client can connect to: a wildcard host
// becomes 127.0.0.1.
func Reachable(addr string) string {
	for _, any := range []string{"0.0.0.0:", "[::]:", ":"} {
		if port, ok := strings.CutPrefix(addr, any); ok {
			return "127.0.0.1:" + port
		}
	}
	return addr
}

// describeAddr returns the address of a listener for messages, with a note if it listens on all
// interfaces.
func describeAddr(addr net.Addr) string {
	if to := Reachable(addr.String()); to != addr.String() {
		return to + " (and this machine's other addresses)"
	}
	return addr.String()
}
