package s3

import (
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// policyTime is the current time in these tests, one minute before the policies expire.
var policyTime = time.Date(2007, 12, 1, 11, 59, 0, 0, time.UTC)

func encodedPolicy(conditions string) string {
	return base64.StdEncoding.EncodeToString([]byte(`{"expiration":"2007-12-01T12:00:00.000Z","conditions":[` + conditions + `]}`))
}

func TestPostPolicyConditions(t *testing.T) {
	for _, c := range []struct {
		conditions string
		fields     map[string]string
		refusal    string
	}{
		{`{"bucket":"b"},["STARTS-WITH","$Key","k"]`, nil, ""},
		{`{"bucket":"b"},{"key":"K"}`, nil, `Policy Condition failed: ["eq", "$key", "K"]`},
		{`{"bucket":"b"},{"key":"k<\"ü\">"}`, nil, `Policy Condition failed: ["eq", "$key", "k<\"ü\">"]`},
		{`["starts-with","$key",""]`, nil, "Extra input fields: bucket"},
		{`["starts-with","$key",""]`, map[string]string{"bucket": "b"}, "Extra input fields: bucket"},
		{`{"bucket":"b"}`, map[string]string{"x-ignore-a": "1", "a": "2"}, "Extra input fields: a, key"},
		{`{"bucket":"b"},{"key":"k"}`, map[string]string{"bucket": "other"}, `Policy Condition failed: ["eq", "$bucket", "b"]`},
		{`["starts-with","$bucket","o"],{"key":"k"}`, map[string]string{"bucket": "other"}, `Policy Condition failed: ["starts-with", "$bucket", "o"]`},
		{`{"bucket":"b"},{"key":"k"},["starts-with","$acl",""]`, nil, `Policy Condition failed: ["starts-with", "$acl", ""]`},
		{`{"bucket":"b"},{"key":"k"},["starts-with","$acl",""]`, map[string]string{"acl": ""}, ""},
		{`{"bucket":"b"},{"key":"k"},["starts-with","$Content-Type","image/"]`, map[string]string{"content-type": "image/a, image/b"}, ""},
		{`{"bucket":"b"},{"key":"k"},["starts-with","$Content-Type","image/"]`, map[string]string{"content-type": "image/a, text/b"},
			`Policy Condition failed: ["starts-with", "$Content-Type", "image/"]`},
		{`{"bucket":"b"},{"key":"k",},["starts-with","$x-amz-meta-a",",]\"}, ]"], `, map[string]string{"x-amz-meta-a": `,]"}, ]`}, ""},
		{`{"bucket":"b"},{"key":"k"},{"x-amz-meta-a":"a\$\\$\v"}`, map[string]string{"x-amz-meta-a": "a\\$\\$\v"}, ""},
	} {
		f := &Form{Fields: map[string]string{"key": "k", "policy": "p", "x-amz-signature": "s"}}
		for name, value := range c.fields {
			f.Fields[name] = value
		}
		p, err := ParsePostPolicy(encodedPolicy(c.conditions))
		require.NoError(t, err, c.conditions)
		err = p.Check(f, "b", policyTime)
		if c.refusal == "" {
			require.NoError(t, err, c.conditions)
			continue
		}
		e := requireCode(t, err, CodeAccessDenied, 403, c.conditions)
		require.Equal(t, "Invalid according to Policy: "+c.refusal, e.Message)
		requireCode(t, p.Check(f, "b", policyTime.Add(time.Minute)), CodeAccessDenied, 403, "expired")
	}
}

func TestInvalidPostPolicies(t *testing.T) {
	whole := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	for policy, words := range map[string]string{
		"%":       "invalid Base64 encoding.",
		whole(""): "Invalid JSON.", encodedPolicy(`{"a":"b"},,`): "Invalid JSON.",
		whole(`{"Expiration":"2007-12-01T12:00:00Z","conditions":[]}`):      "Policy missing expiration.",
		whole(`{"expiration":"2007-12-01T12:00:00Z","Conditions":[]}`):      "Policy missing conditions.",
		whole(`{"expiration":"2007-12-01","conditions":[]}`):                "Invalid 'expiration' value",
		whole(`{"expiration":"2007-12-01T12:00:00+01:00","conditions":[]}`): "Invalid 'expiration' value",
		whole(`{"expiration":"2007-12-01T12:00:00Z","conditions":{}}`):      "must be a List",
		encodedPolicy(`{"a":"b","c":"d"}`):                                  "exactly one property",
		encodedPolicy(`{"success_action_status":201}`):                      "value must be a string.",
		encodedPolicy(`["content-length-range",1]`):                         "Invalid condition",
		encodedPolicy(`["content-length-range",1,"x"]`):                     "Invalid content-length-range",
		encodedPolicy(`["content-length-range",-1,1.5]`):                    "Invalid content-length-range",
		encodedPolicy(`["eq","key","k"]`) + "":                              "Invalid condition",
		encodedPolicy(`["ends-with","$key","k"]`):                           "Invalid condition",
		encodedPolicy(`"key"`):                                              "Invalid condition",
		whole(strings.Repeat("[", 15000)):                                   "Invalid JSON.",
	} {
		_, err := ParsePostPolicy(policy)
		e := requireCode(t, err, CodeInvalidPolicyDocument, 400, words)
		require.Contains(t, e.Message, "Invalid Policy: ")
		require.Contains(t, e.Message, words)
	}
}
