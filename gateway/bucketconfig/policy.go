package bucketconfig

import (
	"errors"

	"minikv/gateway/s3"
	"minikv/internal/policy"
)

// Policy is a bucket's policy.
type Policy struct {
	*policy.Policy
	// IDs maps the ARN of each principal in the policy to the unique ID that it has when the policy is
	// stored; see policy.Policy.Bind.
	IDs map[string]string
}

// AppendXML implements Document. Despite its name, it appends the policy's JSON as its author wrote
// it.
func (p *Policy) AppendXML(dst []byte) []byte { return append(dst, p.Text()...) }

func parsePolicy(body []byte) (Document, error) {
	if len(body) > policy.BytesMax {
		return nil, s3.Errorf(s3.CodeMalformedPolicy, "Policies must not have more than %d bytes; this one has %d.", policy.BytesMax, len(body))
	}
	p, err := policy.Parse(body)
	if err != nil {
		return nil, badPolicy(err)
	}
	return &Policy{Policy: p}, nil
}

// Suits implements Choosy. It rejects a policy with resources of other buckets or with condition
// keys that are not implemented.
func (p *Policy) Suits(bucket string) error {
	if key := p.Unanswered(); key != "" {
		return s3.Errorf(s3.CodeNotImplemented, "The condition key %s is not implemented.", key)
	}
	if err := p.Check(bucket); err != nil {
		return badPolicy(err)
	}
	return nil
}

func badPolicy(err error) error {
	if e := (*policy.Error)(nil); errors.As(err, &e) {
		return s3.Errorf(s3.CodeMalformedPolicy, "%s", e.Message)
	}
	return err
}
