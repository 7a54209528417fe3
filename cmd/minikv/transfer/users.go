package transfer

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"minikv/gateway/minioadmin"
)

// Identity is a policy, group, user or access key of the source, and what became of it in the
// target.
type Identity struct {
	Kind, Name       string
	Made             bool
	Updated, Removed bool   // as at the source
	Why              string // it is not there as it is here; "": it is
}

// Users copies users with their secrets, groups, policies and access keys from a MinIO server, or
// another store like this one.
func Users(ctx context.Context, from, to *S3) ([]Identity, error) {
	return transferUsers(ctx, from, to, false)
}

// transferUsers has the target compare its identities with those of the source and, unless dryRun
// is set, update them. Only the target can compare secrets, and knows what it has imported.
func transferUsers(ctx context.Context, from, to *S3, dryRun bool) ([]Identity, error) {
	source, err := from.Admin(ctx)
	if err != nil {
		return nil, err
	}
	var archive []byte
	err = from.admin(ctx, minioadmin.Call{Method: http.MethodGet, Path: "export-iam"}, &archive)
	if Status(err) == http.StatusForbidden {
		return nil, fmt.Errorf("%s gives its users to admins only: %w", from, err)
	}
	var all *minioadmin.Identities
	if err == nil {
		all, err = minioadmin.ReadIdentities(archive)
	}
	if err != nil {
		return nil, fmt.Errorf("%s does not give its users: %w", from, err)
	}
	call := minioadmin.Call{Method: http.MethodPut, Path: "minikv-sync-iam", Body: archive, Query: url.Values{
		"root": {rootOf(all, source.AccessKey)}, "source": {sourceID(from, "")}, "dry-run": {strconv.FormatBool(dryRun)},
	}}
	var a struct{ Taken []Identity }
	if err = to.admin(ctx, call, &a); Status(err) == http.StatusNotImplemented && !dryRun {
		call.Path = "import-iam-v2" // an earlier version, which creates what is missing and reports the rest
		err = to.admin(ctx, call, &a)
	}
	if err != nil {
		return nil, fmt.Errorf("%s does not take the users: %w", to, err)
	}
	if all.Own != nil {
		for _, o := range all.Own.Omitted {
			a.Taken = append(a.Taken, Identity{Kind: o.Kind, Name: o.Name, Why: o.Why})
		}
	}
	return a.Taken, nil
}

// syncUsers copies or compares the identities, if the run is to.
func (r *run) syncUsers(ctx context.Context) error {
	if !r.Users {
		return nil
	}
	from, ok := r.from.(*S3)
	to, both := r.to.(*S3)
	if !ok || !both {
		return errors.New("only servers have users")
	}
	all, err := transferUsers(ctx, from, to, r.readOnly())
	if err != nil {
		return err
	}
	r.userLosses.reset()
	made := map[string]int{}
	for _, i := range all {
		what := i.Kind + " " + strings.Trim(strconv.Quote(i.Name), `"`)
		switch {
		case i.Made:
			made[i.Kind]++
		case i.Updated:
			r.emit(Event{Kind: "updated", Text: what})
		case i.Removed:
			r.emit(Event{Kind: "removed", Text: what})
		}
		if i.Why == "" {
			continue
		}
		r.emitOnce(Event{Kind: "not taken", Text: what + ": " + i.Why})
		name := "users" // also for a kind that only a newer server knows
		for _, prop := range properties {
			if prop.identity == i.Kind {
				name = prop.name
			}
		}
		r.userLosses.add(name, i.Name, i.Why)
	}
	if !r.readOnly() && (!r.usersSynced || len(made) > 0) {
		r.emit(Event{Kind: "made", Text: fmt.Sprintf("%d users, %d groups, %d policies, %d access keys", made["user"], made["group"], made["policy"], made["access key"])})
	}
	r.usersSynced = true
	return nil
}

// rootOf is the name of a server's root, if the access key is root's or one of his; else it is
// one that owns no key.
func rootOf(all *minioadmin.Identities, accessKey string) string {
	if key, ok := all.Keys[accessKey]; ok {
		accessKey = key.Parent
	}
	return accessKey
}
