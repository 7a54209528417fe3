package publicaccess

import (
	"fmt"
	"slices"
	"strings"

	"minikv/internal/policy"
	"minikv/internal/wildcard"
)

// actionWords names the actions that Set grants. Those without a word only accompany the others.
var actionWords = map[string]string{
	listBucket: List, getObject: Download, putObject: Upload, deleteObject: Delete,
	getLocation: "", listUploads: "", "s3:AbortMultipartUpload": "", "s3:ListMultipartUploadParts": "",
}

// otherActionsMax limits the actions without a word that are named, because s3:* has about 100.
const otherActionsMax = 3

// Access is something that everybody may do.
type Access struct {
	Actions []string `json:"actions"`
	Keys    string   `json:"keys"`            // a pattern, such as press/*
	Limit   string   `json:"limit,omitempty"` // what may restrict the access
	Source  string   `json:"source"`
}

func (a Access) String() string {
	source := a.Source
	if a.Limit != "" {
		source += ", " + a.Limit
	}
	return fmt.Sprintf("%s: %s (%s)", a.Keys, strings.Join(a.Actions, ", "), source)
}

// Reaches reports whether the access may apply to a key with the prefix.
func (a Access) Reaches(prefix string) bool {
	i := strings.IndexAny(a.Keys, "*?$")
	return strings.HasPrefix(a.Keys, prefix) || (i >= 0 && strings.HasPrefix(prefix, a.Keys[:i]))
}

// Describe lists what the whole policy allows to everybody, regardless of Deny statements.
func (g *Grants) Describe() (all []Access) {
	for i, s := range g.statements {
		if !s.public() {
			continue
		}
		for _, a := range g.describe(s) {
			if len(a.Actions) > 0 {
				a.Source = fmt.Sprintf("policy statement %d", i+1)
				all = append(all, a)
			}
		}
	}
	return all
}

// Denies reports whether the policy has a Deny statement.
func (g *Grants) Denies() bool {
	return slices.ContainsFunc(g.statements, func(s statement) bool { return s["Effect"] == "Deny" })
}

func (g *Grants) describe(s statement) (all []Access) {
	resources, limit := stringList(s["Resource"]), ""
	if s.conditional() {
		limit = "with a condition"
	}
	if s["NotResource"] != nil {
		resources, limit = []string{"*"}, "with exceptions"
	}
	for _, resource := range resources {
		if wildcard.Match(resource, g.bucket) {
			all = append(all, s.accessToBucket(limit)...)
		}
		if resource == g.bucket {
			continue
		}
		keys, inBucket := strings.CutPrefix(resource, g.bucket+"/")
		if !inBucket { // A wildcard in the bucket's name can match any part of a key too.
			keys = "*"
		}
		all = append(all, Access{Actions: s.actionWords(true), Keys: keys, Limit: limit})
	}
	return all
}

func (s statement) accessToBucket(limit string) (all []Access) {
	_, prefixes := s.prefixes()
	if prefixes == nil {
		return []Access{{Actions: s.actionWords(false), Keys: "*", Limit: limit}}
	}
	for _, prefix := range prefixes {
		all = append(all, Access{Actions: s.actionWords(false), Keys: strings.TrimSuffix(prefix, "*") + "*"})
	}
	return all
}

// actionWords names the statement's actions on objects, or those on the bucket.
func (s statement) actionWords(onObjects bool) []string {
	allows := s.allows
	if s["NotAction"] != nil {
		excepted := statement{"Action": s["NotAction"]}
		allows = func(action string) bool { return !excepted.allows(action) }
	}
	var words, others []string
	actions, _, _ := policy.Vocabulary()
	for _, action := range actions {
		if policy.OnObjects(action) != onObjects || !allows(action) {
			continue
		}
		if word, common := actionWords[action]; !common {
			others = append(others, action)
		} else if word != "" {
			words = append(words, word)
		}
	}
	if len(others) > otherActionsMax {
		others = []string{fmt.Sprintf("%d other actions", len(others))}
	}
	slices.Sort(words)
	return append(words, others...)
}
