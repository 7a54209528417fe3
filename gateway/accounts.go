package gateway

import (
	"slices"
	"sync"

	"minikv/gateway/auth/iam"
)

// Accounts holds root and the other users from the configuration, as opposed to the IAM users in
// the metadata. The users may be replaced at any time, even while Open runs. Accounts is safe for
// concurrent use.
type Accounts struct {
	directory *iam.Directory
	formerIDs map[string]string

	mu              sync.Mutex
	users           []iam.User        // as configured, root first
	activeFormerIDs map[string]string // the entries of formerIDs whose former ID owns buckets
}

// NewAccounts returns the Accounts for users, of which the first is root. formerIDs, which may be
// nil, maps configured canonical IDs to the IDs that earlier releases read from the same
// configuration file, where they parsed unquoted text as a number (0123 became 83). A user keeps
// its former ID if that ID owns buckets.
func NewAccounts(users []iam.User, formerIDs map[string]string) *Accounts {
	return &Accounts{directory: iam.NewDirectory(users), formerIDs: formerIDs, users: users}
}

// Directory returns the directory that looks up the accounts by access key or canonical ID.
func (a *Accounts) Directory() *iam.Directory { return a.directory }

// Root returns the root account.
func (a *Accounts) Root() *iam.Account {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.directory.ByKey(a.users[0].AccessKey)
}

// Replace sets the users, of which the first is root.
func (a *Accounts) Replace(users []iam.User) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.users = users
	a.publish()
}

func (a *Accounts) configured() []iam.User {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.users
}

// useFormerIDs replaces the users' configured canonical IDs with the former IDs that formerIDs maps
// them to.
func (a *Accounts) useFormerIDs(formerIDs map[string]string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.activeFormerIDs = formerIDs
	a.publish()
}

// publish updates the directory. The caller holds mu.
func (a *Accounts) publish() {
	users := slices.Clone(a.users)
	for i, u := range users {
		if id := a.activeFormerIDs[u.CanonicalID]; id != "" {
			users[i].CanonicalID = id
		}
	}
	a.directory.Replace(users)
}
