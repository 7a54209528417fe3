package mc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

type key struct {
	AccessKey, ParentUser, AccountStatus, Name string
	Policy                                     json.RawMessage
	Expiration                                 *time.Time
}

// keys returns the command that manages the access keys of users, which MinIO also calls service
// accounts. use is the command's name.
func (s *session) keys(use string) *cobra.Command {
	status := func(use, status string) *cobra.Command {
		run := func(ctx context.Context, on *store, args []string) error {
			request := call{
				Method: http.MethodPost,
				Path:   "update-service-account",
				Query:  query("accessKey", args[0]),
				Body:   fields{"newStatus": status},
				Sealed: true,
			}
			err := on.admin(ctx, request, nil)
			if err == nil {
				s.printResult(fields{"accessKey": args[0], "accountStatus": status}, "Service account `%s` %sd successfully.", args[0], use)
			}
			return err
		}
		return s.adminCommand(use+" ALIAS ACCESSKEY", use+" an access key", 2, 2, use+" the access key", run)
	}
	remove := func(ctx context.Context, on *store, args []string) error {
		err := on.admin(ctx, call{Method: http.MethodDelete, Path: "delete-service-account", Query: query("accessKey", args[0])}, nil)
		if err == nil {
			s.printResult(fields{"accessKey": args[0]}, "Service account `%s` removed successfully.", args[0])
		}
		return err
	}
	list := func(ctx context.Context, on *store, args []string) error {
		if len(args) == 0 && use == "accesskey" {
			if err := s.listAllKeys(ctx, on); errorCode(err) != "AccessDenied" {
				return err
			}
		}
		var all struct{ Accounts []key }
		err := on.admin(ctx, call{Method: http.MethodGet, Path: "list-service-accounts", Query: query("user", firstArg(args))}, &all)
		for _, k := range all.Accounts {
			s.printResult(fields{"accessKey": k.AccessKey, "accountStatus": k.AccountStatus}, "%s", k.AccessKey)
		}
		return err
	}
	return group(use, "Access keys of users", s.createKey(), s.editKey(use), s.keyInfo(), status("enable", "on"), status("disable", "off"),
		withAliases(s.adminCommand("remove ALIAS ACCESSKEY", "Remove an access key", 2, 2, "remove the access key", remove), "rm"),
		withAliases(s.adminCommand("list ALIAS [USER]", "List access keys", 1, 2, "list access keys", list), "ls"))
}

func (s *session) keyInfo() *cobra.Command {
	var onlyPolicy bool
	run := func(ctx context.Context, on *store, args []string) error {
		var k key
		if err := on.admin(ctx, call{Method: http.MethodGet, Path: "info-service-account", Query: query("accessKey", args[0])}, &k); err != nil {
			return err
		}
		if onlyPolicy {
			return s.printKeyPolicy(k)
		}
		s.printResult(fields{"accessKey": args[0], "parentUser": k.ParentUser, "accountStatus": k.AccountStatus, "policy": k.Policy},
			"Access Key: %s\nParent User: %s\nStatus: %s\nName: %s", args[0], k.ParentUser, k.AccountStatus, k.Name)
		return nil
	}
	c := s.adminCommand("info ALIAS ACCESSKEY", "Tell of an access key", 2, 2, "get the access key", run)
	c.Flags().BoolVar(&onlyPolicy, "policy", false, "print only the key's policy")
	return c
}

func (s *session) printKeyPolicy(k key) error {
	var text string
	if json.Unmarshal(k.Policy, &text) != nil || text == "" {
		return fmt.Errorf("the key has no policy of its own, but the permissions of `%s`", k.ParentUser)
	}
	_, err := fmt.Fprintln(s.out, text)
	return err
}

// keyOptions are the flags that describe a new or changed access key.
type keyOptions struct {
	secret, name, description, policyFile, expiry string
	lifetime                                      duration
}

func (o *keyOptions) add(f *pflag.FlagSet) {
	f.StringVar(&o.secret, "secret-key", "", "the secret key")
	f.StringVar(&o.name, "name", "", "a name")
	f.StringVar(&o.description, "description", "", "a text")
	f.StringVar(&o.policyFile, "policy", "", "file with a policy that bounds the key")
	f.StringVar(&o.expiry, "expiry", "", "when it stops working, such as 2030-01-31 or 2030-01-31T12:00")
	f.Var(&o.lifetime, "expiry-duration", "how long it works")
}

// body returns the options as a request. The name of each field begins with prefix.
func (o *keyOptions) body(prefix string) (fields, error) {
	body := fields{prefix + "SecretKey": o.secret, prefix + "Name": o.name, prefix + "Description": o.description}
	if o.policyFile != "" {
		document, err := readJSONFile(o.policyFile)
		if err != nil {
			return nil, err
		}
		var policy struct{ Statement any }
		if isNew := prefix == ""; isNew && json.Unmarshal(document, &policy) == nil && policy.Statement == nil {
			return nil, fmt.Errorf("`%s` has no statements, so it would not restrict the key", o.policyFile)
		}
		body[prefix+"Policy"] = document
	}
	expiration, err := o.expiration()
	if !expiration.IsZero() {
		body[prefix+"Expiration"] = expiration.UTC()
	}
	return body, err
}

// expiration returns the zero time if no flag sets one.
func (o *keyOptions) expiration() (time.Time, error) {
	switch {
	case o.expiry != "" && o.lifetime > 0:
		return time.Time{}, errors.New("give only one of --expiry and --expiry-duration")
	case o.lifetime > 0:
		return time.Now().Add(time.Duration(o.lifetime)), nil
	case o.expiry == "":
		return time.Time{}, nil
	}
	for _, layout := range []string{time.DateOnly, "2006-01-02T15:04", "2006-01-02T15:04:05", time.RFC3339} {
		if t, err := time.ParseInLocation(layout, o.expiry, time.Local); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("--expiry: %q is not allowed; allowed: a time such as 2030-01-31 or 2030-01-31T12:00:00Z", o.expiry)
}

// editKey returns the command that changes an access key. parent is the name of its group.
func (s *session) editKey(parent string) *cobra.Command {
	var options keyOptions
	run := func(ctx context.Context, on *store, args []string) error {
		if parent == "accesskey" && options == (keyOptions{}) {
			return errors.New("give at least one property to change")
		}
		body, err := options.body("new")
		if err != nil {
			return err
		}
		request := call{Method: http.MethodPost, Path: "update-service-account", Query: query("accessKey", args[0]), Body: body, Sealed: true}
		if err := on.admin(ctx, request, nil); err != nil {
			return err
		}
		s.printResult(fields{"accessKey": args[0]}, "Edited service account `%s` successfully.", args[0])
		return nil
	}
	edit := s.adminCommand("edit ALIAS ACCESSKEY", "Change an access key", 2, 2, "edit the access key", run)
	options.add(edit.Flags())
	return withAliases(edit, "set")
}

// createKey returns the command that creates an access key and prints its secret.
func (s *session) createKey() *cobra.Command {
	var id string
	var options keyOptions
	run := func(ctx context.Context, on *store, args []string) error {
		body, err := options.body("")
		if err != nil {
			return err
		}
		body["accessKey"] = id
		if len(args) > 0 {
			body["targetUser"] = args[0]
		}
		var made struct {
			Credentials struct {
				AccessKey, SecretKey string
				Expiration           time.Time
			}
		}
		if err := on.admin(ctx, call{Method: http.MethodPut, Path: "add-service-account", Body: body, Sealed: true}, &made); err != nil {
			return err
		}
		k := made.Credentials
		until := "no-expiry"
		if k.Expiration.Year() > 1970 {
			until = k.Expiration.String()
		}
		result := fields{"accessKey": k.AccessKey, "secretKey": k.SecretKey, "accountStatus": "enabled"}
		s.printResult(result, "Access Key: %s\nSecret Key: %s\nExpiration: %s", k.AccessKey, k.SecretKey, until)
		return nil
	}
	create := s.adminCommand("create ALIAS [USER]", "Make an access key", 1, 2, "add a new service account", run)
	create.Flags().StringVar(&id, "access-key", "", "the access key, else it is made")
	options.add(create.Flags())
	return withAliases(create, "add")
}

// listAllKeys lists the access keys of every user, which requires administrator permissions.
func (s *session) listAllKeys(ctx context.Context, on *store) error {
	var all map[string]struct{ ServiceAccounts []key }
	err := on.admin(ctx, call{Method: http.MethodGet, Path: "list-access-keys-bulk", Query: query("listType", "all", "all", "true")}, &all)
	for _, user := range slices.Sorted(maps.Keys(all)) {
		for _, k := range all[user].ServiceAccounts {
			s.printResult(fields{"accessKey": k.AccessKey, "accountStatus": k.AccountStatus, "user": user}, "%s", k.AccessKey)
		}
	}
	return err
}
