package bucketconfig

import (
	"bytes"
	"encoding/json"

	"minikv/internal/meta/lifecycle"
)

// ParseAsMinIO is like Parse, but also accepts forms that MinIO's clients send and AWS refuses. The
// resulting document is in AWS's form.
func (t *Type) ParseAsMinIO(body []byte) (Document, error) {
	switch t.Name {
	case "lifecycle":
		return parseLifecycleRules(body, true)
	case "policy":
		return parseMinIOPolicy(body)
	}
	return t.Parse(body)
}

// parseMinIOPolicy also accepts a policy without statements, with which applications make a bucket
// private. That removes the policy.
func parseMinIOPolicy(body []byte) (Document, error) {
	if hasNoStatements(body) {
		return nil, nil
	}
	return parsePolicy(body)
}

func hasNoStatements(body []byte) bool {
	var p struct{ Statement []struct{} }
	hasOneObject := bytes.Count(body, []byte("{")) == 1 // so no statement hides in another field
	return hasOneObject && json.Unmarshal(body, &p) == nil && p.Statement != nil && len(p.Statement) == 0
}

// settleMinIOFilter gives the rule either a Filter or a Prefix. MinIO's SDKs send neither for the
// whole bucket, and an empty Filter beside a Prefix.
func (p *ruleParser) settleMinIOFilter() {
	f := p.Filter
	switch {
	case f == nil && p.Prefix == nil:
		p.Filter = &lifecycle.Filter{Prefix: new(string)}
	case f == nil || p.Prefix == nil:
	case f.Prefix == nil && f.And == nil && !f.Choosy():
		p.Filter = nil
	}
}
