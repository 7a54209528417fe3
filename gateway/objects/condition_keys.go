package objects

import "minikv/proto/metapb"

// withConditionKeys returns the ask with other values for some condition keys: those for which
// value reports true.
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

// withPreconditions returns the ask for one key of a request, which has its own conditions.
func (a Ask) withPreconditions(c *metapb.Conditions) Ask {
	return a.withConditionKeys(func(key string) ([]string, bool) {
		switch {
		case key == "s3:if-match" && c.GetIfMatchAny(), key == "s3:if-none-match" && c.GetIfNoneMatchAny():
			return []string{"*"}, true
		case key == "s3:if-match":
			return c.GetIfMatch(), true
		}
		return nil, key == "s3:if-none-match" // a write with an ETag there may replace an object
	})
}
