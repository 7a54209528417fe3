package request

import (
	"errors"
	"time"

	"minikv/gateway/auth/condkeys"
	"minikv/gateway/identity"
	"minikv/gateway/s3"
)

// ConditionKey returns the values of a policy condition key, named in lower case, or nil if the
// request has none. A protocol adds the keys that depend on its operations, such as s3:prefix.
func (r *Request) ConditionKey(key string) []string {
	if key == "aws:requestedregion" {
		if r.Auth != nil && r.Auth.Scope.Region != "" {
			return []string{r.Auth.Scope.Region}
		}
		return []string{r.pipeline.Region}
	}
	f := r.facts()
	f.At = time.Now()
	return f.Value(key)
}

// Secure reports whether the client connected with TLS, either to this gateway or to a trusted
// proxy.
func (r *Request) Secure() bool {
	f := r.facts()
	return f.Secure()
}

func (r *Request) facts() condkeys.Request {
	return condkeys.Request{Request: r.HTTP, Who: r.Account, Proxies: r.pipeline.Proxies, Auth: r.Auth, Said: r.Headers}
}

// IdentityAsk returns the authorization request for an action on users, roles, policies or keys.
// decode fills in the action's parameters.
func (r *Request) IdentityAsk(conditionKey func(string) []string, decode func(any) error) identity.Ask {
	client := r.facts()
	ask := identity.Ask{Who: r.Account, Address: client.Address(), Facts: conditionKey, Heard: r.Trail.Identity, Decode: decode}
	if r.Found != nil {
		ask.Key, ask.Secret = r.Found.AccessKey, r.Found.Secret
		ask.Session = r.Found.Session()
	}
	return ask
}

// IdentityError converts an error of package identity to an error response. It returns other errors
// and nil unchanged.
func IdentityError(err error) error {
	if e := (*identity.Error)(nil); errors.As(err, &e) {
		return &s3.Error{Code: s3.Code(e.Code), Status: e.Code.Status(), Message: e.Message}
	}
	return err
}
