package gateway

import (
	"slices"
	"sync"

	"minikv/gateway/iam"
)

// Accounts are root and the other users of the configuration, as opposed to the IAM users in the
// metadata. They may be replaced at any time, also while Open runs. Safe for concurrent use.
type Accounts struct {
	directory *iam.Directory
	formerIDs map[string]string

	mu              sync.Mutex
	users           []iam.User        // as configured, root first
	activeFormerIDs map[string]string // the formerIDs that own buckets
}

// NewAccounts returns the accounts of users, of which the first is root. formerIDs, which may be
// nil, maps configured canonical IDs to those that earlier versions read from the same
// configuration file. A user keeps its former ID if that owns buckets.
func NewAccounts(users []iam.User, formerIDs map[string]string) *Accounts {
	return &Accounts{directory: iam.NewDirectory(users), formerIDs: formerIDs, users: users}
}

// Directory finds the accounts by access key or ID.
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

// useFormerIDs makes users go on with their former canonical IDs.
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
