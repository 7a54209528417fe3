package transfer

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"minikv/internal/minio/minioadmin"
)

// Identity describes a policy, group, user or access key of the source, and the result of copying
// it to the target.
type Identity struct {
	Kind, Name       string
	Made             bool
	Updated, Removed bool // to match a change at the source
	// Why explains why the identity is missing or different in the target. It is empty if both sides
	// match.
	Why string
}

// Users copies users with their secret keys, groups, policies and access keys from a MinIO or
// minikv server to a minikv server.
func Users(ctx context.Context, from, to *S3) ([]Identity, error) {
	return transferUsers(ctx, from, to, false)
}

// transferUsers sends the source's identities to the target, which compares them with its own and,
// unless dryRun is set, updates them. The target has to do that, because only it can compare secret
// keys and knows which identities it has imported.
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
	if err != nil {
		return nil, fmt.Errorf("%s does not give its users: %w", from, err)
	}
	all, err := minioadmin.ReadIdentities(archive)
	if err != nil {
		return nil, fmt.Errorf("%s does not give its users: %w", from, err)
	}
	taken, err := to.takeUsers(ctx, archive, rootOf(all, source.AccessKey), sourceID(from, ""), dryRun)
	if err == nil && all.Own != nil {
		taken = withOmissions(taken, all.Own.Omitted)
	}
	return taken, err
}

// takeUsers sends an archive of identities to the server.
func (s *S3) takeUsers(ctx context.Context, archive []byte, root, source string, dryRun bool) (_ []Identity, err error) {
	call := minioadmin.Call{Method: http.MethodPut, Path: "minikv-sync-iam", Body: archive, Query: url.Values{
		"root": {root}, "source": {source}, "dry-run": {strconv.FormatBool(dryRun)},
	}}
	var a struct{ Taken []Identity }
	if err = s.admin(ctx, call, &a); Status(err) == http.StatusNotImplemented && !dryRun {
		// Older minikv releases have only this call, which creates missing identities and reports the
		// rest.
		call.Path = "import-iam-v2"
		err = s.admin(ctx, call, &a)
	}
	if err != nil {
		return nil, fmt.Errorf("%s does not take the users: %w", s, err)
	}
	return a.Taken, nil
}

func withOmissions(all []Identity, omitted []minioadmin.Omission) []Identity {
	for _, o := range omitted {
		all = append(all, Identity{Kind: o.Kind, Name: o.Name, Why: o.Why})
	}
	return all
}

func (r *run) sendUsers(ctx context.Context) ([]Identity, error) {
	if to, ok := r.to.(*S3); ok {
		switch from := r.from.(type) {
		case *S3:
			return transferUsers(ctx, from, to, r.readOnly())
		case *drives:
			return r.drivesUsers(ctx, from, to)
		}
	}
	return nil, errors.New("only servers have users")
}

// syncUsers copies or compares the identities if Options.Users is set.
func (r *run) syncUsers(ctx context.Context) error {
	if !r.Users {
		return nil
	}
	all, err := r.sendUsers(ctx)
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
		name := propertyUsers // This is the fallback for a kind that only a newer server knows.
		for _, prop := range properties {
			if prop.identity == i.Kind {
				name = prop.name
			}
		}
		r.userLosses.add(name, i.Name, i.Why)
	}
	if !r.readOnly() && (!r.usersSynced || len(made) > 0) {
		text := fmt.Sprintf("%d users, %d groups, %d policies, %d access keys",
			made["user"], made["group"], made["policy"], made["access key"])
		r.emit(Event{Kind: "made", Text: text})
	}
	r.usersSynced = true
	return nil
}

// rootOf returns the name of the user that accessKey belongs to, which the target takes for the
// source's root user. The result is the real root only if accessKey is root's own key or one that
// root has created.
func rootOf(all *minioadmin.Identities, accessKey string) string {
	if key, ok := all.Keys[accessKey]; ok {
		accessKey = key.Parent
	}
	return accessKey
}
