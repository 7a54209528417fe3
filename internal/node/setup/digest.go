package setup

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
)

// digestBytes is short, because one document has the digests of all items.
const digestBytes = 9

func digestOf(text []byte) string {
	sum := sha256.Sum256(text)
	return base64.RawURLEncoding.EncodeToString(sum[:digestBytes])
}

// policyDigest identifies a policy or a statement, ignoring formatting. Numbers and booleans equal
// their string forms, as they do in a policy.
func policyDigest(text []byte) string {
	var v any
	if json.Unmarshal(text, &v) != nil {
		return digestOf(text)
	}
	canonical, _ := json.Marshal(stringifyScalars(v)) // This cannot fail, because all values come from JSON.
	return digestOf(canonical)
}

func stringifyScalars(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for key, e := range v {
			v[key] = stringifyScalars(e)
		}
	case []any:
		for i, e := range v {
			v[i] = stringifyScalars(e)
		}
	case bool, float64:
		return fmt.Sprint(v)
	}
	return v
}
