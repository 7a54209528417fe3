package mc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

func (s *session) policies() *cobra.Command {
	create := func(ctx context.Context, on *store, args []string) error {
		b, err := readJSONFile(args[1])
		if err != nil {
			return err
		}
		request := call{Method: http.MethodPut, Path: "add-canned-policy", Query: query("name", args[0]), Body: []byte(b)}
		if err := on.admin(ctx, request, nil); err != nil {
			return err
		}
		s.printResult(fields{"policy": args[0]}, "Created policy `%s` successfully.", args[0])
		return nil
	}
	set := func(ctx context.Context, on *store, args []string) error {
		kind, name, ok := strings.Cut(args[1], "=")
		if !ok || (kind != "user" && kind != "group") {
			return fmt.Errorf("%q is not allowed; allowed: user=USER or group=GROUP", args[1])
		}
		err := on.admin(ctx, call{Method: http.MethodPut, Path: "set-user-or-group-policy",
			Query: query("policyName", args[0], "userOrGroup", name, "isGroup", fmt.Sprint(kind == "group"))}, nil)
		if err == nil {
			s.printResult(fields{"policy": args[0], "userOrGroup": name}, "Policy `%s` is set on %s `%s`", args[0], kind, name)
		}
		return err
	}
	remove := func(ctx context.Context, on *store, args []string) error {
		err := on.admin(ctx, call{Method: http.MethodDelete, Path: "remove-canned-policy", Query: query("name", args[0])}, nil)
		if err == nil {
			s.printResult(fields{"policy": args[0]}, "Removed policy `%s` successfully.", args[0])
		}
		return err
	}
	list := func(ctx context.Context, on *store, _ []string) error {
		var all map[string]json.RawMessage
		err := on.admin(ctx, call{Method: http.MethodGet, Path: "list-canned-policies"}, &all)
		for _, name := range slices.Sorted(maps.Keys(all)) {
			s.printResult(fields{"policy": name}, "%s", name)
		}
		return err
	}
	info := func(ctx context.Context, on *store, args []string) error {
		var document json.RawMessage
		err := on.admin(ctx, call{Method: http.MethodGet, Path: "info-canned-policy", Query: query("name", args[0], "v", "2")}, &document)
		if err == nil {
			s.printResult(fields{"policy": args[0], "policyInfo": document}, "%s", document)
		}
		return err
	}
	return group("policy", "Policies", s.entities(),
		withAliases(s.adminCommand("create ALIAS POLICY FILE", "Make a policy, or replace it", 3, 3, "create new policy", create),
			"add", "update"),
		s.attachOrDetach("attach", "Attached"),
		withAliases(s.attachOrDetach("detach", "Detached"), "unset"),
		s.adminCommand("set ALIAS POLICY user=USER|group=GROUP", "Set the policies of a user or group, as older scripts do",
			3, 3, "set the policy", set),
		withAliases(s.adminCommand("remove ALIAS POLICY", "Remove a policy", 2, 2, "remove policy", remove), "rm"),
		withAliases(s.adminCommand("list ALIAS", "List policies", 1, 1, "list policy", list), "ls"),
		s.adminCommand("info ALIAS POLICY", "Print a policy", 2, 2, "fetch policy", info))
}

// userPolicy returns the command that prints the policies that are attached to a user as one.
func (s *session) userPolicy() *cobra.Command {
	run := func(ctx context.Context, on *store, args []string) error {
		var u userInfo
		if err := on.admin(ctx, call{Method: http.MethodGet, Path: "user-info", Query: query("accessKey", args[0])}, &u); err != nil {
			return err
		}
		if u.PolicyName == "" {
			return fmt.Errorf("no policy is attached to `%s`", args[0])
		}
		var statements []any
		for name := range strings.SplitSeq(u.PolicyName, ",") {
			var info struct{ Policy struct{ Statement any } }
			get := call{Method: http.MethodGet, Path: "info-canned-policy", Query: query("name", name, "v", "2")}
			if err := on.admin(ctx, get, &info); err != nil {
				return err
			}
			list, isList := info.Policy.Statement.([]any)
			if !isList {
				list = []any{info.Policy.Statement}
			}
			statements = append(statements, list...)
		}
		s.printJSON(fields{"Version": "2012-10-17", "Statement": statements})
		return nil
	}
	return s.adminCommand("policy ALIAS USER", "Print the policies of a user", 2, 2, "get the user's policy", run)
}

// entities returns the command that lists which policies are attached to which users and groups.
func (s *session) entities() *cobra.Command {
	var by struct{ user, group, policy []string }
	run := func(ctx context.Context, on *store, _ []string) error {
		var all struct {
			UserMappings []struct {
				User     string
				Policies []string
			}
			GroupMappings []struct {
				Group    string
				Policies []string
			}
			PolicyMappings []struct {
				Policy        string
				Users, Groups []string
			}
		}
		var result json.RawMessage
		if err := on.admin(ctx, call{Method: http.MethodGet, Path: "idp/builtin/policy-entities",
			Query: map[string][]string{"user": by.user, "group": by.group, "policy": by.policy}}, &result); err != nil {
			return err
		}
		if s.json {
			s.printJSON(struct {
				Status string `json:"status"`
				Result any    `json:"result"`
			}{"success", result})
			return nil
		}
		if err := json.Unmarshal(result, &all); err != nil {
			return err
		}
		for _, m := range all.UserMappings {
			fmt.Fprintf(s.out, "User: %s\n  Policies: %s\n", m.User, strings.Join(m.Policies, ", "))
		}
		for _, m := range all.GroupMappings {
			fmt.Fprintf(s.out, "Group: %s\n  Policies: %s\n", m.Group, strings.Join(m.Policies, ", "))
		}
		for _, m := range all.PolicyMappings {
			fmt.Fprintf(s.out, "Policy: %s\n  Users: %s\n  Groups: %s\n", m.Policy, strings.Join(m.Users, ", "), strings.Join(m.Groups, ", "))
		}
		return nil
	}
	c := s.adminCommand("entities ALIAS", "Tell who has which policies", 1, 1, "list policy entities", run)
	c.Flags().StringArrayVar(&by.user, "user", nil, "of this user")
	c.Flags().StringArrayVar(&by.group, "group", nil, "of this group")
	c.Flags().StringArrayVar(&by.policy, "policy", nil, "who has this policy")
	return c
}

// attachOrDetach returns the command that attaches policies to a user or group, or detaches them.
// Repeating a change is not an error.
func (s *session) attachOrDetach(use, done string) *cobra.Command {
	var user, group string
	run := func(ctx context.Context, on *store, args []string) error {
		if (user == "") == (group == "") {
			return errors.New("give one of --user and --group")
		}
		body := fields{"policies": args}
		who, kind := user, "User"
		if group != "" {
			who, kind = group, "Group"
			body["group"] = group
		} else {
			body["user"] = user
		}
		request := call{Method: http.MethodPost, Path: "idp/builtin/policy/" + use, Body: body, Sealed: true}
		if err := on.admin(ctx, request, nil); err != nil && errorCode(err) != "XMinioAdminPolicyChangeAlreadyApplied" {
			return err
		}
		to := "To"
		if use == "detach" {
			to = "From"
		}
		result := fields{"policies" + done: args, strings.ToLower(kind): who}
		s.printResult(result, "%s Policies: [%s]\n%s %s: %s", done, strings.Join(args, " "), to, kind, who)
		return nil
	}
	short := strings.ToUpper(use[:1]) + use[1:] + " policies"
	c := s.adminCommand(use+" ALIAS POLICY ... --user USER | --group GROUP", short, 2, -1, use+" the policy", run)
	c.Flags().StringVarP(&user, "user", "u", "", "a user")
	c.Flags().StringVarP(&group, "group", "g", "", "a group")
	return c
}
