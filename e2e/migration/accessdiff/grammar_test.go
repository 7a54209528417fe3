//go:build e2e

package accessdiff

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
)

// statement is a statement of a drawn policy.
type statement map[string]any

type document []statement

func (d document) text() []byte {
	text, _ := json.Marshal(map[string]any{"Version": "2012-10-17", "Statement": d}) // Strings always encode.
	return text
}

// has reports whether the JSON of a statement with the effect, or with any for "", contains a text.
func (d document) has(effect string, texts ...string) bool {
	return slices.ContainsFunc(d, func(s statement) bool {
		encoded, _ := json.Marshal(s)
		contained := func(text string) bool { return strings.Contains(string(encoded), text) }
		return (effect == "" || s["Effect"] == effect) && slices.ContainsFunc(texts, contained)
	})
}

var (
	objectActions = strings.Fields(`GetObject GetObject GetObject PutObject PutObject DeleteObject DeleteObject GetObjectVersion
		DeleteObjectVersion GetObjectTagging PutObjectTagging DeleteObjectTagging GetObjectVersionTagging GetObjectAttributes
		AbortMultipartUpload ListMultipartUploadParts PutObjectFanOut GetObject* *Object`)
	bucketActions = strings.Fields(`ListBucket ListBucket ListBucket ListBucketVersions ListBucketMultipartUploads GetBucketLocation
		GetBucketPolicy PutBucketPolicy DeleteBucket CreateBucket GetBucketVersioning PutBucketVersioning GetBucketTagging
		GetLifecycleConfiguration ListAllMyBuckets HeadBucket ListenBucketNotification ForceDeleteBucket ListBucket*`)
	wideActions = strings.Fields(`* * * Get* Put* List* Delete*`)

	// In resources, B stands for the name of the scenario's bucket.
	objectResources = strings.Fields(`B/* B/* B/* B/pub/* B/p?b/* B/*/x B/home/${aws:username}/* B/home/${aws:userid}/*
		B/home/${jwt:preferred_username}/* B/${unknown}/* B*`)
	bucketResources = strings.Fields(`B B B B/ B* *`)

	generalConditions = []string{
		`{"IpAddress":{"aws:SourceIp":"127.0.0.0/8"}}`, `{"IpAddress":{"aws:SourceIp":"192.0.2.1"}}`, `{"NotIpAddress":{"aws:SourceIp":"192.0.2.0/24"}}`,
		`{"Bool":{"aws:SecureTransport":"false"}}`, `{"Bool":{"aws:SecureTransport":"true"}}`,
		`{"StringLike":{"aws:Referer":"https://app.test/*"}}`, `{"StringNotLike":{"aws:Referer":"https://app.test/*"}}`,
		`{"StringLike":{"aws:username":"user*"}}`, `{"StringNotLike":{"aws:userid":"user*"}}`,
		`{"DateGreaterThan":{"aws:CurrentTime":"2020-01-01T00:00:00Z"}}`, `{"DateLessThan":{"aws:CurrentTime":"2020-01-01T00:00:00Z"}}`,
		`{"ForAnyValue:StringEquals":{"aws:groups":"staff"}}`, `{"StringEquals":{"jwt:sub":"a"}}`, `{"StringNotEquals":{"jwt:sub":"a"}}`,
		`{"StringEquals":{}}`,
	}
	listConditions = []string{
		`{"StringLike":{"s3:prefix":["pub/*"]}}`, `{"StringEquals":{"s3:prefix":["","pub/"]}}`,
		`{"StringLike":{"s3:prefix":"home/${aws:username}/*"}}`, `{"StringNotLike":{"s3:prefix":"pub/*"}}`,
	}
	principals = []string{`"*"`, `"*"`, `{"AWS":["*"]}`, `{"AWS":["*"]}`, `{"AWS":"*"}`, `{"AWS":["someone"]}`, `{"AWS":["someone","*"]}`}
)

// grammar draws policies for one bucket. MinIO accepts most of them.
type grammar struct {
	*rand.Rand
	bucket string
}

func (g grammar) one(of []string) string { return of[g.IntN(len(of))] }

func (g grammar) some(of []string, prefix string) (all []string) {
	for range 1 + g.IntN(3) {
		all = append(all, prefix+g.one(of))
	}
	return all
}

func (g grammar) resources(of []string) (arns []string) {
	for _, r := range g.some(of, "") {
		arns = append(arns, "arn:aws:s3:::"+strings.Replace(r, "B", g.bucket, 1))
	}
	return arns
}

func (g grammar) chance(percent int) bool { return g.IntN(100) < percent }

// policy draws one to four statements, of which the first is an Allow.
func (g grammar) policy(ofBucket bool) (d document) {
	for i := range 1 + g.IntN(4) {
		s := g.statement()
		s["Effect"] = "Allow"
		if i > 0 && g.chance(35) {
			s["Effect"] = "Deny"
		}
		if ofBucket || g.chance(10) {
			s["Principal"] = json.RawMessage(g.one(principals))
		}
		if g.chance(20) {
			s["Sid"] = "Same"
		}
		d = append(d, s)
	}
	return d
}

func (g grammar) statement() statement {
	var actions, resources []string
	conditions := generalConditions
	switch kind := g.IntN(10); {
	case kind < 3:
		actions, resources = g.some(objectActions, "s3:"), g.resources(objectResources)
	case kind < 5:
		actions, resources = g.some(bucketActions, "s3:"), g.resources(bucketResources)
	case kind < 6:
		actions, resources, conditions = []string{"s3:ListBucket"}, g.resources(bucketResources), listConditions
	case kind < 8:
		actions = slices.Concat(g.some(objectActions, "s3:"), g.some(bucketActions, "s3:"))
		resources = slices.Concat(g.resources(objectResources), g.resources(bucketResources))
	default:
		actions, resources = []string{"s3:" + g.one(wideActions)}, g.resources(slices.Concat(objectResources, bucketResources))
	}
	s := statement{g.negated("Action"): actions, g.negated("Resource"): resources}
	if g.chance(25) || (slices.Equal(conditions, listConditions) && g.chance(70)) {
		s["Condition"] = json.RawMessage(g.one(conditions))
	}
	return s
}

func (g grammar) negated(element string) string {
	if g.chance(8) {
		return "Not" + element
	}
	return element
}
