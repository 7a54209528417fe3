package takeover

import (
	"context"
	"encoding/json"
	"strings"

	"go.uber.org/zap"

	"minikv/gateway/identity"
)

const policyNamesMissing = "MinIO's policies with the names of built-in ones could not be stored, " +
	"so names such as readwrite may allow more than on MinIO; the next start tries again"

// completePolicyNames gives the names of built-in policies the meaning that they had on MinIO,
// after a takeover by 0.5.0 or earlier. It does that once, so that a removed policy stays removed.
func (t *Takeover) completePolicyNames(ctx context.Context, r Record) error {
	if r.HasPolicyNames {
		return nil
	}
	policies, err := t.folderPolicies()
	if err != nil {
		t.Log.Warn("cannot read MinIO's policies; if one had the name of a built-in policy, check who has that", zap.Error(err))
		policies = r.refusedPolicies()
	}
	ask := identity.Ask{Who: t.Root()}
	if err := t.Identities.AddHidingPolicies(ctx, ask, policies); err != nil {
		return err
	}
	r.HasPolicyNames = true
	return t.writeTakeover(ctx, r)
}

func (t *Takeover) folderPolicies() (map[string]json.RawMessage, error) {
	folder, err := t.Folder.Open()
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	found, err := folder.Identities()
	if err != nil {
		return nil, err
	}
	return found.All.Policies, nil
}

// refusedPolicies returns the policies that were not taken over, without their texts.
func (r *Record) refusedPolicies() map[string]json.RawMessage {
	policies := map[string]json.RawMessage{}
	for _, line := range r.NotTaken {
		subject, _, _ := strings.Cut(line, ":")
		if name, ok := strings.CutPrefix(subject, identity.KindPolicy+" "); ok {
			policies[name] = nil
		}
	}
	return policies
}
