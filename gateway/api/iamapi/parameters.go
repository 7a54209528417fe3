package iamapi

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"minikv/gateway/identity"
	"minikv/gateway/s3"
	"minikv/sigv4"
)

// unsigned is the service name that queryService returns for a request without a signature.
const unsigned = "unsigned"

// queryService returns the service, IAM or STS, that a request of the query protocol is signed for.
// It returns unsigned for such a request without a signature, and "" for all other requests.
func queryService(r *http.Request) string {
	isPost := r.Method == http.MethodPost
	mayNameAction := r.Method == http.MethodGet && strings.Contains(r.URL.RawQuery, "Action=")
	if len(r.URL.Path) > len("/") || (!isPost && !mayNameAction) {
		return ""
	}
	query := r.URL.Query()
	if credential := cmp.Or(r.Header.Get("Authorization"), query.Get("X-Amz-Credential")); credential != "" {
		return serviceOf(credential)
	}
	// The host name can still turn out to be a bucket, whose listings ignore unknown parameters.
	action := query.Get("Action")
	isKnown := identity.Offers(identity.STS, action) || identity.Offers(identity.IAM, action)
	isPlainForm := r.URL.RawQuery == "" && isForm(r)
	if isKnown || isPlainForm || (isPost && action != "") {
		return unsigned
	}
	return ""
}

// serviceOf returns IAM or STS if a credential has the scope of that service, and otherwise "".
func serviceOf(credential string) string {
	for _, service := range []string{sigv4.ServiceSTS, sigv4.ServiceIAM} {
		if strings.Contains(credential, "/"+service+"/aws4_request") {
			return service
		}
	}
	return ""
}

func isForm(r *http.Request) bool {
	kind, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	return strings.EqualFold(strings.TrimSpace(kind), "application/x-www-form-urlencoded")
}

// parametersMax limits the parameters of a request, which are parsed before it is authenticated.
// A long request may have one for each parameterBytesMin, which is less than any member of a list
// takes.
const (
	parametersMax     = 1000
	parameterBytesMin = 16
)

func checkParameterCount(parameters string) error {
	if most := max(parametersMax, len(parameters)/parameterBytesMin); strings.Count(parameters, "&") >= most {
		return s3.Errorf(s3.CodeInvalidArgument, "The request has more than %d parameters.", most)
	}
	return nil
}

// parseParameters parses all parameters of a request, of which query is a part. It returns the
// valid ones even with an error. Errors quote no value, because it could be a token or password.
func parseParameters(parameters string, query url.Values) (url.Values, error) {
	form, err := url.ParseQuery(parameters)
	if err != nil {
		return form, s3.NewError(s3.CodeInvalidArgument, "")
	}
	// A signature does not fix the order of the query, so it would not decide which value counts.
	for name := range query {
		if slices.ContainsFunc(form[name], func(value string) bool { return value != form.Get(name) }) {
			return form, s3.Errorf(s3.CodeInvalidArgument, "The parameter %.64s is given with different values.", name)
		}
	}
	return form, nil
}
