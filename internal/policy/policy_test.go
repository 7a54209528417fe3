package policy

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func mustParse(t *testing.T, text string) *Policy {
	t.Helper()
	p, err := Parse([]byte(text))
	require.NoError(t, err)
	return p
}

// policyWith returns a policy with one statement that has the elements in rest, and defaults for
// the required elements that rest lacks.
func policyWith(rest string) string {
	s := `{"Version":"2012-10-17","Statement":[{"Sid":"s",` + rest
	for _, d := range [][2]string{{`"Effect"`, `"Allow"`}, {`Principal"`, `"*"`}, {`Action"`, `"s3:GetObject"`}, {`Resource"`, `"arn:aws:s3:::b/*"`}} {
		if !strings.Contains(rest, d[0]+":") {
			name := strings.TrimPrefix(d[0], `"`)
			s += `,"` + name + `:` + d[1]
		}
	}
	return s + `}]}`
}

var (
	alice     = &Principal{Account: "111111111111", Canonical: "alice-id", ARN: "arn:aws:iam::111111111111:root"}
	bob       = &Principal{Account: "222222222222", Canonical: "bob-id", ARN: "arn:aws:iam::222222222222:user/bob"}
	anonymous = &Principal{}
)

func TestDecide(t *testing.T) {
	has := func(pairs ...string) func(string) []string {
		return func(key string) (v []string) {
			for i := 0; i < len(pairs); i += 2 {
				if pairs[i] == key {
					v = append(v, pairs[i+1])
				}
			}
			return v
		}
	}
	ip := has("aws:sourceip", "10.1.2.3")
	for _, c := range []struct {
		name   string
		rest   string
		who    *Principal
		action string
		on     string
		values func(string) []string
		want   Effect
	}{
		{"to all", `"Principal":"*"`, anonymous, "", "", nil, Allow},
		{"to all of AWS", `"Principal":{"AWS":"*"}`, anonymous, "", "", nil, Allow},
		{"to an account", `"Principal":{"AWS":"111111111111"}`, alice, "", "", nil, Allow},
		{"to an account by its root", `"Principal":{"AWS":["arn:aws:iam::222222222222:root"]}`, bob, "", "", nil, Allow},
		{"not to another", `"Principal":{"AWS":"111111111111"}`, bob, "", "", nil, Silent},
		{"to a canonical id", `"Principal":{"CanonicalUser":"alice id"}`, &Principal{Account: "1", Canonical: "alice id"}, "", "", nil, Allow},
		{"to who is never here", `"Principal":{"AWS":["arn:aws:iam::cloudfront:user/CloudFront Origin Access Identity E1","arn:aws:sts::111111111111:federated-user/a"]}`, alice, "", "", nil, Silent},
		{"not to strangers", `"Principal":{"AWS":"111111111111"}`, anonymous, "", "", nil, Silent},
		{"to a user", `"Principal":{"AWS":"arn:aws:iam::222222222222:user/bob"}`, bob, "", "", nil, Allow},
		{"by the canonical id", `"Principal":{"CanonicalUser":"bob-id"}`, bob, "", "", nil, Allow},
		{"deny all but one: the one", `"Effect":"Deny","NotPrincipal":{"AWS":"111111111111"}`, alice, "", "", nil, Silent},
		{"deny all but one: others", `"Effect":"Deny","NotPrincipal":{"AWS":"111111111111"}`, anonymous, "", "", nil, Deny},

		{"another action", `"Action":["s3:PutObject"]`, bob, "", "", nil, Silent},
		{"actions have no case", `"Action":"S3:getobject"`, bob, "", "", nil, Allow},
		{"actions by pattern", `"Action":"s3:Get?bject*"`, bob, "s3:GetObjectAcl", "", nil, Allow},
		{"all actions", `"Action":"*"`, bob, "s3:DeleteObject", "", nil, Allow},
		{"all but", `"NotAction":"s3:GetObject"`, bob, "", "", nil, Silent},
		{"all but: others", `"NotAction":"s3:GetObject"`, bob, "s3:PutObject", "", nil, Allow},
		{"an action that policies can't name is never allowed", `"Action":"*"`, bob, "s3:Unheard", "", nil, Silent},
		{"but denied", `"Effect":"Deny","Action":"s3:GetObject"`, bob, "s3:Unheard", "", nil, Deny},

		{"wildcards cross slashes", `"Resource":"arn:aws:s3:::b/a*z"`, bob, "", "b/a/x/y/z", nil, Allow},
		{"a prefix of a name is no name", `"Resource":"arn:aws:s3:::b/tenant1/*"`, bob, "", "b/tenant10/x", nil, Silent},
		{"one character, whatever its bytes", `"Resource":"arn:aws:s3:::b/?"`, bob, "", "b/ü", nil, Allow},
		{"keys have case", `"Resource":"arn:aws:s3:::b/K"`, bob, "", "b/k", nil, Silent},
		{"the bucket is not its objects", `"Resource":"arn:aws:s3:::b"`, bob, "", "b/k", nil, Silent},
		{"all but a resource", `"NotResource":"arn:aws:s3:::b/private/*"`, bob, "", "b/private/k", nil, Silent},
		{"all but a resource: others", `"NotResource":"arn:aws:s3:::b/private/*"`, bob, "", "b/k", nil, Allow},
		{"a variable", `"Resource":"arn:aws:s3:::b/${aws:username}/*"`, bob, "", "b/bob/k", has("aws:username", "bob"), Allow},
		{"a variable's value is text", `"Resource":"arn:aws:s3:::b/${aws:username}/*"`, bob, "", "b/bob/k", has("aws:username", "*"), Silent},
		{"a variable without value", `"Resource":"arn:aws:s3:::b/${aws:username}*"`, bob, "", "b/k", nil, Silent},
		{"a variable without value denies", `"Effect":"Deny","Resource":"arn:aws:s3:::b/${aws:username}/*"`, bob, "", "b/anyone/k", nil, Deny},
		{"a variable without value denies nothing else", `"Effect":"Deny","Resource":"arn:aws:s3:::b/${aws:username}/*"`, bob, "", "b/k", nil, Silent},
		{"a variable's other value", `"Resource":"arn:aws:s3:::b/${aws:username, 'guest'}/*"`, bob, "", "b/guest/k", nil, Allow},
		{"an escaped star", `"Resource":"arn:aws:s3:::b/${*}"`, bob, "", "b/x", nil, Silent},
		{"an escaped star is one", `"Resource":"arn:aws:s3:::b/${*}"`, bob, "", "b/*", nil, Allow},

		{"in a network", `"Condition":{"IpAddress":{"aws:SourceIp":["192.168.0.0/16","10.0.0.0/8"]}}`, bob, "", "", ip, Allow},
		{"an IPv4 address in IPv6", `"Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}`, bob, "", "", has("aws:sourceip", "::ffff:10.0.0.1"), Allow},
		{"out of a network", `"Condition":{"NotIpAddress":{"aws:SourceIp":"10.0.0.0/8"}}`, bob, "", "", ip, Silent},
		{"one address", `"Condition":{"IpAddress":{"aws:SourceIp":"10.1.2.4"}}`, bob, "", "", ip, Silent},
		{"all conditions", `"Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"},"StringLike":{"s3:prefix":"x*"}}`, bob, "", "", ip, Silent},
		{"absent", `"Condition":{"StringEquals":{"s3:prefix":"x"}}`, bob, "", "", nil, Silent},
		{"absent, negated", `"Condition":{"StringNotEquals":{"s3:prefix":"x"}}`, bob, "", "", nil, Allow},
		{"absent, if it exists", `"Condition":{"StringEqualsIfExists":{"s3:prefix":"x"}}`, bob, "", "", nil, Allow},
		{"absent, null", `"Condition":{"Null":{"s3:prefix":true}}`, bob, "", "", nil, Allow},
		{"present, null", `"Condition":{"Null":{"s3:prefix":"true"}}`, bob, "", "", has("s3:prefix", "x"), Silent},
		{"present, not null", `"Condition":{"Null":{"s3:prefix":"false"}}`, bob, "", "", has("s3:prefix", "x"), Allow},
		{"key names have no case, tags have", `"Condition":{"StringEquals":{"S3:existingobjectTag/Team":"a"}}`, bob, "", "", has("s3:existingobjecttag/Team", "a"), Allow},
		{"negated: none of the values", `"Condition":{"StringNotEquals":{"s3:prefix":["x","y"]}}`, bob, "", "", has("s3:prefix", "y"), Silent},
		{"what nobody has here", `"Condition":{"StringEqualsIfExists":{"aws:VpceAccount":"1","lambda:SourceFunctionArn":"2"}}`, bob, "", "", nil, Allow},
		{"like", `"Condition":{"StringLike":{"aws:Referer":"https://example.org/*"}}`, bob, "", "", has("aws:referer", "https://example.org/x"), Allow},
		{"equal is not like", `"Condition":{"StringEquals":{"aws:Referer":"*"}}`, bob, "", "", has("aws:referer", "x"), Silent},
		{"without case", `"Condition":{"StringEqualsIgnoreCase":{"s3:prefix":"AB"}}`, bob, "", "", has("s3:prefix", "ab"), Allow},
		{"numbers", `"Condition":{"NumericLessThanEquals":{"s3:max-keys":10}}`, bob, "", "", has("s3:max-keys", "10"), Allow},
		{"numbers, not as text", `"Condition":{"NumericGreaterThan":{"s3:max-keys":"9"}}`, bob, "", "", has("s3:max-keys", "10"), Allow},
		{"dates", `"Condition":{"DateGreaterThan":{"aws:CurrentTime":"2020-01-01T00:00:00Z"}}`, bob, "", "", has("aws:currenttime", "2020-01-01T00:00:01Z"), Allow},
		{"dates by the second", `"Condition":{"DateLessThan":{"aws:EpochTime":"1577836800"}}`, bob, "", "", has("aws:epochtime", "1577836801"), Silent},
		{"truths", `"Condition":{"Bool":{"aws:SecureTransport":false}}`, bob, "", "", has("aws:securetransport", "false"), Allow},
		{"bytes", `"Condition":{"BinaryEquals":{"s3:prefix":"eA=="}}`, bob, "", "", has("s3:prefix", "eA=="), Allow},
		{"names by segments", `"Condition":{"ArnLike":{"aws:PrincipalArn":"arn:aws:iam::*:user/b*"}}`, bob, "", "", has("aws:principalarn", "arn:aws:iam::222222222222:user/bob"), Allow},
		{"no wildcard past a segment", `"Condition":{"ArnLike":{"aws:SourceArn":"arn:aws:s3:*:b:c"}}`, bob, "", "", has("aws:sourcearn", "arn:aws:s3:::b:c"), Silent},
		{"every value", `"Condition":{"ForAllValues:StringEquals":{"aws:TagKeys":["a","b"]}}`, bob, "", "", has("aws:tagkeys", "a", "aws:tagkeys", "c"), Silent},
		{"every value of none", `"Condition":{"ForAllValues:StringEquals":{"aws:TagKeys":["a","b"]}}`, bob, "", "", nil, Allow},
		{"any value", `"Condition":{"ForAnyValue:StringEquals":{"aws:TagKeys":["a","b"]}}`, bob, "", "", has("aws:tagkeys", "a", "aws:tagkeys", "c"), Allow},
		{"any value of none", `"Condition":{"ForAnyValue:StringNotEquals":{"aws:TagKeys":["a","b"]}}`, bob, "", "", nil, Silent},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.action == "" {
				c.action = "s3:GetObject"
			}
			if c.on == "" {
				c.on = "b/k"
			}
			got := mustParse(t, policyWith(c.rest)).Decide(&Request{Who: c.who, Action: c.action, Resource: c.on, Values: c.values})
			require.Equal(t, c.want, got.Effect)
			if c.want != Silent {
				require.Equal(t, "s", got.Sid)
			}
		})
	}
}

func TestDenyOverridesAllow(t *testing.T) {
	p := mustParse(t, `{"Version":"2012-10-17","Statement":[
		{"Sid":"a","Effect":"Allow","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::b/*"},
		{"Sid":"d","Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/secret"},
		{"Sid":"x","Effect":"Allow","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::b/*"}]}`)
	require.Equal(t, Verdict{Effect: Deny, Sid: "d"}, p.Decide(&Request{Who: alice, Action: "s3:GetObject", Resource: "b/secret"}))
	require.Equal(t, Verdict{Allow, "a", Itself}, p.Decide(&Request{Who: alice, Action: "s3:PutObject", Resource: "b/secret"}))
}

func TestParseRejectsInvalidPolicies(t *testing.T) {
	for text, want := range map[string]string{
		`no`:               "valid JSON",
		` {}`:              "first byte must be '{'",
		`{}`:               "Missing required field Statement",
		`{"statement":[]}`: "Unknown field statement",
		`{"Statement":[]}`: "empty",
		`{"Version":"2012-10-18","Statement":[]}`:                                   "version",
		`{"Id":"a","Id":"b","Statement":[]}`:                                        `Duplicate element "Id"`,
		policyWith(`"Effect":"allow"`):                                              "Invalid effect",
		policyWith(`"Extra":1`):                                                     "Unknown field Extra",
		policyWith(`"Action":"s3:Nothing"`):                                         "Policy has invalid action",
		policyWith(`"Action":"ec2:*"`):                                              "Policy has invalid action",
		policyWith(`"Action":[]`):                                                   "Policy has invalid action",
		policyWith(`"Resource":"b/*"`):                                              "Policy has invalid resource",
		policyWith(`"Resource":"*"`):                                                "Policy has invalid resource",
		policyWith(`"Principal":{"AWS":"nobody"}`):                                  "Invalid principal",
		policyWith(`"Principal":{"AWS":"arn:aws:iam::111111111111:user/*"}`):        "Invalid principal",
		policyWith(`"Principal":"111111111111"`):                                    "Invalid principal",
		policyWith(`"Principal":{}`):                                                "Invalid principal",
		policyWith(`"NotPrincipal":{"AWS":"111111111111"}`):                         "Allow with NotPrincipal",
		policyWith(`"Condition":{"StringIs":{"s3:prefix":"a"}}`):                    "Invalid Condition type : StringIs",
		policyWith(`"Condition":{"StringEquals":{"s3:suffix":"a"}}`):                "invalid condition key - s3:suffix",
		policyWith(`"Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/33"}}`):      "Invalid value",
		policyWith(`"Condition":{"NumericEquals":{"s3:max-keys":"1e999999999"}}`):   "Invalid value",
		policyWith(`"Condition":{"StringEquals":{"s3:prefix":{}}}`):                 "invalid value for the condition key",
		policyWith(`"Resource":"arn:aws:s3:::b/${aws:nothing}"`):                    "invalid variable",
		`{"Statement":{"Effect":"Allow","Action":"*","Resource":"arn:aws:s3:::b"}}`: "Missing required field Principal",
		`{"Statement":` + strings.Repeat("[", 200) + strings.Repeat("]", 200) + `}`: "valid JSON",
	} {
		_, err := Parse([]byte(text))
		require.ErrorContains(t, err, want, text)
	}
}

func TestCheck(t *testing.T) {
	for _, c := range []struct{ action, resource, want string }{
		{"s3:GetObject", "b/*", ""},
		{"s3:GetObject", "b*", ""},
		{"s3:GetObject", "*", ""},
		{"s3:*", "b", ""},
		{"s3:ListBucket", "b", ""},
		{"s3:GetObject", "b/${aws:username}/*", ""},
		{"s3:GetObject", "?/k", ""},
		{"s3:GetObjectAnnotation", "b/*", ""},
		{"s3:PauseReplication", "b", ""},
		{"s3:GetObject", "b", "does not apply"},
		{"s3:ListBucket", "b/*", "does not apply"},
		{"s3:GetObject", "bb/*", "invalid resource"},
		{"s3:GetObject", "c", "invalid resource"},
	} {
		err := mustParse(t, policyWith(`"Action":"`+c.action+`","Resource":"arn:aws:s3:::`+c.resource+`"`)).Check("b")
		if c.want == "" {
			require.NoError(t, err, c)
		} else {
			require.ErrorContains(t, err, c.want, c)
		}
	}
}

func TestPublic(t *testing.T) {
	for rest, want := range map[string]bool{
		`"Principal":"*"`:                                                                     true,
		`"Principal":{"AWS":"111111111111"}`:                                                  false,
		`"Effect":"Deny","Principal":"*"`:                                                     false,
		`"Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}`:                             false,
		`"Condition":{"IpAddress":{"aws:SourceIp":"0.0.0.0/0"}}`:                              true,
		`"Condition":{"IpAddress":{"aws:SourceIp":["10.0.0.0/8","0.0.0.0/1"]}}`:               true,
		`"Condition":{"StringLike":{"aws:SourceVpce":"vpce-*"}}`:                              true,
		`"Condition":{"StringEquals":{"aws:SourceVpce":"vpce-1"}}`:                            false,
		`"Condition":{"StringNotEquals":{"aws:SourceVpce":"vpce-1"}}`:                         true,
		`"Condition":{"StringEquals":{"aws:Referer":"https://example.org/"}}`:                 true,
		`"Condition":{"ArnLike":{"s3:DataAccessPointArn":"arn:aws:s3:r:1:accesspoint/*"}}`:    false,
		`"Condition":{"ArnLike":{"s3:DataAccessPointArn":"arn:aws:s3:r:*:accesspoint/*"}}`:    true,
		`"Condition":{"StringEquals":{"aws:Referer":"x"},"IpAddress":{"aws:SourceIp":"::1"}}`: false,
	} {
		require.Equal(t, want, mustParse(t, policyWith(rest)).Public(), rest)
	}
}

// In identity-based policies, wildcards in an ARN before the bucket name, or in the service part of
// an action, can match S3 requests.
func TestWildcardsInARNAndServiceMatchS3(t *testing.T) {
	for resource, want := range map[string]Effect{
		"arn:*:s3:::b/*": Deny, "arn:aws:s3:*:*:b/*": Deny, "arn:*": Deny, "arn:aws:s3*": Deny, "arn:aws:s3:::b*": Deny, "*": Deny,
		"arn:*:s3:::c/*": Allow, "arn:aws:iam::*": Allow, "arn:aws:sqs:*:*:b/*": Allow,
	} {
		p, err := ParseIdentity([]byte(`{"Statement":[{"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":"s3:*","Resource":"` + resource + `"}]}`))
		require.NoError(t, err, resource)
		require.Equal(t, want, p.Decide(&Request{Who: alice, Action: "s3:GetObject", Resource: "b/k"}).Effect, resource)
	}
	p, err := ParseIdentity([]byte(`{"Statement":[{"Effect":"Allow","Action":"admin:*"},{"Effect":"Deny","Action":"admin:ServerInfo","Resource":"arn:aws:s3:::b"}]}`))
	require.NoError(t, err)
	require.Equal(t, Deny, p.Decide(&Request{Who: alice, Action: "admin:ServerInfo", Resource: "*"}).Effect, "such actions have no resource")
	for action, want := range map[string]Effect{"*:*": Deny, "*:Get*": Deny, "s?:GetObject": Deny, "*:PutObject": Allow, "ec2:*": Allow} {
		p, err := ParseIdentity([]byte(`{"Statement":[{"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":"` + action + `","Resource":"*"}]}`))
		require.NoError(t, err, action)
		require.Equal(t, want, p.Decide(&Request{Who: alice, Action: "s3:GetObject", Resource: "b/k"}).Effect, action)
	}
}

// If one Allow names a role session and another names its role or everybody, the verdict reports
// the session, whatever the order of the statements.
func TestVerdictReportsMostSpecificPrincipal(t *testing.T) {
	const role, session = "arn:aws:iam::111111111111:role/r", "arn:aws:sts::111111111111:assumed-role/r/s"
	for _, who := range [][2]string{{role, session}, {session, role}, {"*", session}} {
		text := `{"Statement":[`
		for i, arn := range who {
			text += []string{"", ","}[i] + `{"Effect":"Allow","Principal":{"AWS":"` + arn + `"},"Action":"s3:*","Resource":"arn:aws:s3:::b/*"}`
		}
		v := mustParse(t, text+`]}`).Decide(&Request{Who: &Principal{Account: "111111111111", ARN: session, Role: role}, Action: "s3:GetObject", Resource: "b/k"})
		require.Equal(t, Session, v.Named, who)
	}
}

// TestMinIOActions checks that the actions of MinIO's admin API need no Resource, and that only
// patterns with the admin: prefix allow them.
func TestMinIOActions(t *testing.T) {
	for statement, want := range map[string]Effect{
		`{"Effect":"Allow","Action":["admin:*","kms:*"]}`:                                       Allow,
		`{"Effect":"Allow","Action":"admin:CreateUser","Resource":"arn:aws:s3:::*"}`:            Allow,
		`{"Effect":"Allow","Action":"admin:Create*","NotResource":"arn:aws:s3:::b"}`:            Allow,
		`{"Effect":"Allow","Action":"admin:ListUsers"}`:                                         Silent,
		`{"Effect":"Allow","Action":["*","s3:*"],"Resource":"*"}`:                               Silent,
		`{"Effect":"Allow","NotAction":["iam:*"],"Resource":"*"}`:                               Silent,
		`{"Effect":"Deny","Action":"admin:CreateUser"},{"Effect":"Allow","Action":["admin:*"]}`: Deny,
	} {
		p, err := ParseIdentity([]byte(`{"Version":"2012-10-17","Statement":[` + statement + `]}`))
		require.NoError(t, err, statement)
		on := "arn:aws:iam::111111111111:user/bob"
		require.Equal(t, want, p.Decide(&Request{Who: alice, Action: "admin:CreateUser", Resource: on}).Effect, statement)
	}
	for _, statement := range []string{`{"Effect":"Allow","Action":["admin:*","s3:*"]}`, `{"Effect":"Allow","NotAction":"admin:*"}`} {
		_, err := ParseIdentity([]byte(`{"Version":"2012-10-17","Statement":[` + statement + `]}`))
		require.ErrorContains(t, err, "Missing required field Resource")
	}
}
