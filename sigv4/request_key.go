package sigv4

import (
	"strings"
	"sync/atomic"
)

// Key is an access key that was looked up for one request.
type Key struct {
	AccessKey string
	Secret    string
	Token     string // that requests with the key must carry; "": none
	// Derived keeps the signing key for further requests with the same secret. nil: nothing does but
	// the verifier's cache, where it takes longer to find.
	Derived *Derived
}

// Derived is the signing key that was last derived from a secret. The zero value has none.
type Derived struct{ last atomic.Pointer[derived] }

type derived struct {
	scope Scope
	key   SigningKey
}

func (d *Derived) get(scope Scope) (key SigningKey, ok bool) {
	if last := d.last.Load(); last != nil && last.scope == scope {
		return last.key, true
	}
	return key, false
}

func (d *Derived) put(scope Scope, key SigningKey) {
	d.last.Store(&derived{scope.clone(), key})
}

// derived is what keeps the signing key of the access key; nil: only the verifier's cache does.
func (r *Request) derived(accessKey string) *Derived {
	if r.Key != nil && r.Key.AccessKey == accessKey {
		return r.Key.Derived
	}
	return nil
}

// Named gives the access key that the request names, and its session token. Nothing of it is
// verified; "": it names none that could be right.
func (r *Request) Named() (accessKey, token string) {
	var credential string
	switch Classify(r) {
	case AuthHeaderV4:
		_, credential, _ = strings.Cut(r.Header["Authorization"][0], "Credential=")
		if t := r.Header["X-Amz-Security-Token"]; len(t) > 0 {
			token = t[0]
		}
	case AuthHeaderV2:
		accessKey, _ = splitAuthorizationV2(r.Header["Authorization"][0])
		return accessKey, r.Header.Get("X-Amz-Security-Token")
	case AuthPresignedV4:
		credential, token = r.Query.Get(fieldKeyV4), r.Query.Get(paramToken)
	case AuthPresignedV2:
		token, _ = tokenV2(r.Query)
		return r.Query.Get(paramV2Key), token
	case AuthPostForm:
		token, _ = r.formField(paramToken)
		if key, ok := r.formField(paramV2Key); ok {
			return key, token
		}
		credential, _ = r.formField(fieldKeyV4)
	}
	accessKey, _, _ = strings.Cut(credential, "/")
	return accessKey, token
}

// secret finds the secret of an access key.
func (v *Verifier) secret(r *Request, accessKey string) (string, bool) {
	if r.Key != nil && r.Key.AccessKey == accessKey {
		return r.Key.Secret, true
	}
	return v.keys.Secret(accessKey)
}

// checkToken wants the token that belongs to the request's key.
func (r *Request) checkToken(token string, given bool) error {
	want := ""
	if r.Key != nil {
		want = r.Key.Token
	}
	if token != want || given && token == "" {
		return errToken()
	}
	return nil
}

// checkHeaderToken is checkToken for requests that are signed in the Authorization header.
func (r *Request) checkHeaderToken() error {
	tokens := r.Header["X-Amz-Security-Token"]
	if len(tokens) > 1 {
		return errToken()
	}
	return r.checkToken(r.Header.Get("X-Amz-Security-Token"), len(tokens) > 0)
}
