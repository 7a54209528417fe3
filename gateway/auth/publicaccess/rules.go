package publicaccess

import (
	"maps"
	"slices"
	"strings"

	"minikv/internal/wildcard"
)

// Rule is a line of `mc anonymous list`.
type Rule struct {
	Resource string `json:"resource"` // such as BUCKET/PREFIX*
	Allows   string `json:"allow"`    // readonly, writeonly or readwrite
}

// Rules lists the resources below the prefix that everybody may read or write.
func (g *Grants) Rules() (rules []Rule) {
	modes := map[string]Mode{}
	for _, s := range g.statements {
		for _, resource := range stringList(s["Resource"]) {
			isBelow := resource != g.bucket && (g.prefix == "" || strings.HasPrefix(resource, g.bucket+"/"+g.prefix))
			if !s.editable() || !isBelow {
				continue
			}
			m := modes[resource]
			modes[resource] = Mode{Download: m.Download || s.allows(getObject), Upload: m.Upload || s.allows(putObject)}
		}
	}
	words := map[Mode]string{{Download: true}: "readonly", {Upload: true}: "writeonly", {Download: true, Upload: true}: "readwrite"}
	for _, resource := range slices.Sorted(maps.Keys(modes)) {
		if word := words[modes[resource]]; word != "" {
			rules = append(rules, Rule{strings.TrimPrefix(resource, "arn:aws:s3:::"), word})
		}
	}
	return rules
}

// DeniesUsers reports whether the policy has a Deny for everybody that is not limited to anonymous
// requests.
func (g *Grants) DeniesUsers() bool {
	return slices.ContainsFunc(g.statements, func(s statement) bool {
		return s["Effect"] == "Deny" && s.namesEverybody() && !s.onlyAnonymous()
	})
}

func (s statement) onlyAnonymous() bool {
	conditions, _ := s["Condition"].(map[string]any)
	equals, _ := conditions["StringEquals"].(map[string]any)
	for key, values := range equals {
		if strings.EqualFold(key, "aws:PrincipalType") && slices.Equal(stringList(values), []string{"Anonymous"}) {
			return true
		}
	}
	return false
}

// LetsAnyoneAdminister reports whether a statement lets everybody delete the bucket, or change what
// protects its objects.
func (g *Grants) LetsAnyoneAdminister() bool {
	actions := []string{"s3:DeleteBucket", "s3:PutBucketVersioning", "s3:PutLifecycleConfiguration", "s3:PutBucketNotification"}
	isBucket := func(resource string) bool { return wildcard.Match(resource, g.bucket) }
	return slices.ContainsFunc(g.statements, func(s statement) bool {
		return s.editable() && slices.ContainsFunc(actions, s.allows) && slices.ContainsFunc(stringList(s["Resource"]), isBucket)
	})
}
