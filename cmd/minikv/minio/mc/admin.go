package mc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"minikv/internal/textenc"
	"minikv/internal/units"
)

func (s *session) admin() *cobra.Command {
	return group("admin", "Users, groups, policies and keys of minikv and MinIO",
		s.users(), s.groups(), s.policies(), s.keys("accesskey"), s.info(), s.cluster(),
		group("service", "", s.restart()),
		s.adminConfig(),
		unsupportedCommand("prometheus", "metrics are at /metrics of the REST port (docs/guides/monitoring.md)"),
		unsupportedCommand("heal", "minikv repairs by itself; `minikv verify` checks, `minikv repair` waits"),
		unsupportedCommand("trace", "use `minikv trace`, or MinIO's own mc"),
		unsupportedCommand("logs", "use `minikv log`, or MinIO's own mc"),
		unsupportedCommand("replicate", "there is no site replication; `minikv replicate` replicates buckets"),
		unsupportedCommand("kms", "keys are those of `minikv keyring`"),
		unsupportedCommand("decommission", "`minikv node drain` empties a node"),
		unsupportedCommand("rebalance", "minikv does it by itself; see `minikv rebalance`"),
	)
}

// restart returns a command that restarts nothing. Scripts often restart MinIO after other changes.
func (s *session) restart() *cobra.Command {
	var wait bool
	c := command("restart ALIAS", "Tell that nothing needs a restart", 1, 1, func(ctx context.Context, args []string) error {
		p, err := s.remote(args[0])
		if err != nil {
			return err
		}
		if wait {
			if err := p.store.awaitReady(ctx); err != nil {
				return unable(err, "wait for `%s`", args[0])
			}
		}
		s.printResult(fields{"serviceAction": "restart"}, "`%s` needs no restart: what mc changes counts at once.", args[0])
		return nil
	})
	c.Flags().BoolVarP(&wait, "wait", "w", false, "wait until the store is ready")
	return c
}

// adminCommand returns a command whose first argument is an alias. It calls run with that alias's
// store and the remaining arguments. what completes the error message "Unable to ...".
func (s *session) adminCommand(use, short string, least, most int, what string, run func(ctx context.Context, on *store, args []string) error) *cobra.Command {
	return command(use, short, least, most, func(ctx context.Context, args []string) error {
		p, err := s.remote(args[0])
		if err != nil {
			return unable(err, "%s", what)
		}
		err = run(ctx, p.store, args[1:])
		return unable(err, "%s", what)
	})
}

func query(pairs ...string) url.Values {
	v := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		v.Set(pairs[i], pairs[i+1])
	}
	return v
}

type userInfo struct {
	PolicyName, Status string
	MemberOf           []string
}

func (s *session) users() *cobra.Command {
	status := func(use, status string) *cobra.Command {
		return s.adminCommand(use+" ALIAS USER", use+" a user", 2, 2, use+" user", func(ctx context.Context, on *store, args []string) error {
			err := on.admin(ctx, call{Method: http.MethodPut, Path: "set-user-status", Query: query("accessKey", args[0], "status", status)}, nil)
			if err == nil {
				result := fields{"accessKey": args[0], "userStatus": status}
				s.printResult(result, "%sd user `%s` successfully.", strings.ToUpper(use[:1])+use[1:], args[0])
			}
			return err
		})
	}
	show := func(name string, u userInfo, long bool) {
		f := fields{"accessKey": name, "policyName": u.PolicyName, "userStatus": u.Status, "memberOf": u.MemberOf}
		if long {
			s.printResult(f, "AccessKey: %s\nStatus: %s\nPolicyName: %s\nMemberOf: %v", name, u.Status, u.PolicyName, u.MemberOf)
		} else {
			s.printResult(f, "%-8s  %-20s  %s", u.Status, name, u.PolicyName)
		}
	}
	add := func(ctx context.Context, on *store, args []string) error {
		for i, name := range []string{"Access Key", "Secret Key"} {
			if len(args) <= i {
				v, err := s.prompt(name)
				if err != nil {
					return err
				}
				args = append(args, v)
			}
		}
		err := on.admin(ctx, call{Method: http.MethodPut, Path: "add-user", Query: query("accessKey", args[0]), Sealed: true,
			Body: map[string]string{"secretKey": args[1], "status": "enabled"}}, nil)
		if err == nil {
			s.printResult(fields{"accessKey": args[0], "userStatus": "enabled"}, "Added user `%s` successfully.", args[0])
		}
		return err
	}
	remove := func(ctx context.Context, on *store, args []string) error {
		err := on.admin(ctx, call{Method: http.MethodDelete, Path: "remove-user", Query: query("accessKey", args[0])}, nil)
		if err == nil {
			s.printResult(fields{"accessKey": args[0]}, "Removed user `%s` successfully.", args[0])
		}
		return err
	}
	list := func(ctx context.Context, on *store, _ []string) error {
		var all map[string]userInfo
		err := on.admin(ctx, call{Method: http.MethodGet, Path: "list-users"}, &all)
		for _, name := range slices.Sorted(maps.Keys(all)) {
			show(name, all[name], false)
		}
		return err
	}
	info := func(ctx context.Context, on *store, args []string) error {
		var u userInfo
		err := on.admin(ctx, call{Method: http.MethodGet, Path: "user-info", Query: query("accessKey", args[0])}, &u)
		if err == nil {
			show(args[0], u, true)
		}
		return err
	}
	return group("user", "Users",
		s.adminCommand("add ALIAS ACCESSKEY SECRETKEY", "Add a user", 1, 3, "add new user", add),
		withAliases(s.adminCommand("remove ALIAS USER", "Remove a user", 2, 2, "remove user", remove), "rm"),
		status("enable", "enabled"), status("disable", "disabled"),
		withAliases(s.adminCommand("list ALIAS", "List users", 1, 1, "list user", list), "ls"),
		s.adminCommand("info ALIAS USER", "Tell of a user", 2, 2, "get user info", info),
		s.userPolicy(), s.keys("svcacct"))
}

func (s *session) groups() *cobra.Command {
	change := func(use, text string, remove bool) *cobra.Command {
		least := 3
		if remove {
			least = 2
		}
		run := func(ctx context.Context, on *store, args []string) error {
			body := fields{"group": args[0], "members": args[1:], "isRemove": remove}
			err := on.admin(ctx, call{Method: http.MethodPut, Path: "update-group-members", Body: body}, nil)
			if err == nil {
				s.printResult(fields{"groupName": args[0], "members": args[1:]}, text, strings.Join(args[1:], ","), args[0])
			}
			return err
		}
		return s.adminCommand(use+" ALIAS GROUP USER ...", use+" users", least, -1, use+" users to group", run)
	}
	status := func(use, status string) *cobra.Command {
		return s.adminCommand(use+" ALIAS GROUP", use+" a group", 2, 2, use+" group", func(ctx context.Context, on *store, args []string) error {
			err := on.admin(ctx, call{Method: http.MethodPut, Path: "set-group-status", Query: query("group", args[0], "status", status)}, nil)
			if err == nil {
				result := fields{"groupName": args[0], "groupStatus": status}
				s.printResult(result, "%sd group `%s` successfully.", strings.ToUpper(use[:1])+use[1:], args[0])
			}
			return err
		})
	}
	return group("group", "Groups of users",
		change("add", "Added members `%s` to group `%s` successfully.", false),
		withAliases(change("remove", "Removed members `%s` from group `%s` successfully.", true), "rm"),
		status("enable", "enabled"), status("disable", "disabled"),
		withAliases(s.adminCommand("list ALIAS", "List groups", 1, 1, "list groups", func(ctx context.Context, on *store, _ []string) error {
			var all []string
			err := on.admin(ctx, call{Method: http.MethodGet, Path: "groups"}, &all)
			if err == nil && (s.json || len(all) > 0) {
				s.printResult(fields{"groups": all}, "%s", strings.Join(all, "\n"))
			}
			return err
		}), "ls"),
		s.adminCommand("info ALIAS GROUP", "Tell of a group", 2, 2, "get group info", func(ctx context.Context, on *store, args []string) error {
			var g struct {
				Name, Status, Policy string
				Members              []string
			}
			err := on.admin(ctx, call{Method: http.MethodGet, Path: "group", Query: query("group", args[0])}, &g)
			if err == nil {
				s.printResult(fields{"groupName": g.Name, "groupStatus": g.Status, "groupPolicy": g.Policy, "members": g.Members},
					"Group: %s\nStatus: %s\nPolicy: %s\nMembers: %s", g.Name, g.Status, g.Policy, strings.Join(g.Members, ","))
			}
			return err
		}))
}

func (s *session) info() *cobra.Command {
	run := func(ctx context.Context, on *store, _ []string) error {
		var raw json.RawMessage
		if err := on.admin(ctx, call{Method: http.MethodGet, Path: "info"}, &raw); err != nil {
			return err
		}
		var i struct {
			Mode             string
			Buckets, Objects struct{ Count uint64 }
			Usage            struct{ Size int64 }
			Servers          []struct{ State, Endpoint, Version string }
			Backend          struct{ OnlineDisks, OfflineDisks int }
		}
		if err := json.Unmarshal(raw, &i); err != nil {
			return err
		}
		var text strings.Builder
		for _, server := range i.Servers {
			fmt.Fprintf(&text, "●  %s\n   State: %s\n   Version: %s\n\n", server.Endpoint, server.State, server.Version)
		}
		fmt.Fprintf(&text, "%s Used, %d Buckets, %d Objects\n%d drive(s) online, %d drives offline",
			size(i.Usage.Size), i.Buckets.Count, i.Objects.Count, i.Backend.OnlineDisks, i.Backend.OfflineDisks)
		s.printResult(fields{"info": raw}, "%s", text.String())
		return nil
	}
	return s.adminCommand("info ALIAS", "Tell what a store holds", 1, 1, "get service status", run)
}

// quota returns the command that manages bucket quotas.
func (s *session) quota() *cobra.Command {
	var bytes string
	set := func(ctx context.Context, p place, n int64) error {
		if p.key != "" {
			return errors.New("A quota applies to a whole bucket, not to a prefix")
		}
		body := fields{"quota": n, "quotatype": "hard"}
		return p.store.admin(ctx, call{Method: http.MethodPut, Path: "set-bucket-quota", Query: query("bucket", p.bucket), Body: body}, nil)
	}
	put := command("set ALIAS/BUCKET", "Set the quota", 1, 1, func(ctx context.Context, args []string) error {
		return s.forEachArg(ctx, args, "set bucket quota of", func(ctx context.Context, p place) error {
			n, err := units.ParseSize(bytes)
			if err != nil {
				return fmt.Errorf("--size: %w", err)
			}
			if err := set(ctx, p, n); err != nil {
				return err
			}
			s.printResult(fields{"bucket": p.bucket, "quota": n, "type": "hard"}, "Successfully set bucket quota of %s on `%s`", size(n), p.bucket)
			return nil
		})
	})
	put.Flags().StringVar(&bytes, "size", "", "such as 100GiB")
	return group("quota", "Bounds of buckets", put,
		command("clear ALIAS/BUCKET", "Remove the quota", 1, 1, func(ctx context.Context, args []string) error {
			return s.forEachArg(ctx, args, "clear bucket quota of", func(ctx context.Context, p place) error {
				err := set(ctx, p, 0)
				if err == nil {
					s.printResult(fields{"bucket": p.bucket}, "Successfully cleared bucket quota configured on `%s`", p.bucket)
				}
				return err
			})
		}),
		command("info ALIAS/BUCKET", "Tell the quota", 1, 1, func(ctx context.Context, args []string) error {
			return s.forEachArg(ctx, args, "get bucket quota of", func(ctx context.Context, p place) error {
				var q struct{ Quota int64 }
				if err := p.store.admin(ctx, call{Method: http.MethodGet, Path: "get-bucket-quota", Query: query("bucket", p.bucket)}, &q); err != nil {
					return err
				}
				s.printResult(fields{"bucket": p.bucket, "quota": q.Quota, "type": "hard"}, "Bucket `%s` has hard quota of %s", p.bucket, size(q.Quota))
				return nil
			})
		}))
}

func readJSONFile(name string) (json.RawMessage, error) {
	b, err := textenc.ReadFile(name)
	if err == nil && !json.Valid(b) {
		err = fmt.Errorf("%s is not JSON", name)
	}
	return b, err
}
