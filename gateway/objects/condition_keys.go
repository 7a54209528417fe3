package objects

import (
	"encoding/hex"

	"minikv/proto/metapb"
)

// withConditionKeys returns a copy of the authorization request that overrides the condition keys
// for which value reports true.
func (a Ask) withConditionKeys(value func(key string) ([]string, bool)) Ask {
	facts := a.Facts
	a.Facts = func(key string) []string {
		values, found := value(key)
		if found || facts == nil {
			return values
		}
		return facts(key)
	}
	return a
}

// withPreconditions returns a copy of the authorization request whose condition keys s3:if-match
// and s3:if-none-match come from c. It is for requests with separate preconditions for each key.
func (a Ask) withPreconditions(c *metapb.Conditions) Ask {
	return a.withConditionKeys(func(key string) ([]string, bool) {
		switch {
		case key == "s3:if-match" && c.GetIfMatchAny(), key == "s3:if-none-match" && c.GetIfNoneMatchAny():
			return []string{"*"}, true
		case key == "s3:if-match" && len(c.GetIfRevision()) > 0 && len(c.GetIfMatch()) == 0:
			return []string{hex.EncodeToString(c.IfRevision)}, true
		case key == "s3:if-match":
			return c.GetIfMatch(), true
		}
		return nil, key == "s3:if-none-match" // only "*" guarantees that a write does not replace an object
	})
}
