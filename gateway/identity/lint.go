package identity

import (
	"minikv/internal/minio/minioadmin"
	"minikv/internal/policy"
)

// allActionNames lists the actions of all services except MinIO, as service:Name. init fills it in,
// because a variable initializer would form a cycle with the actions that use it.
var allActionNames []string

func init() {
	for _, service := range []string{IAM, STS, KMS, Usage, Keyring} {
		for _, name := range Names(service) {
			allActionNames = append(allActionNames, service+":"+name)
		}
	}
}

// LintPolicy finds misspelled names and statements without effect in a policy that is about to be
// stored; see policy.Lint.
func LintPolicy(text string) []policy.Problem { return policy.Lint([]byte(text), allActionNames) }

// malformedForMinIO is MinIO's error code for an invalid policy.
const malformedForMinIO Code = "XMinioMalformedIAMPolicy"

// checkForMinIO rejects a policy in MinIO's admin API that has a mistake for which MinIO would
// reject it too, or that adds a restriction without an effect to its earlier texts.
func (d *Draft) checkForMinIO(given []byte, earlier ...string) error {
	if err := checkElements(given); err != nil {
		return err
	}
	text := string(minioadmin.NormalizeUserPolicy(given))
	if err := checkPolicy(text); err != nil { // this also limits the size of the text to lint
		return err
	}
	for _, p := range LintPolicy(text) {
		if p.Unsupported {
			return fail(malformedForMinIO, "%s", p.Message)
		}
	}
	translated := append(each(earlier, minioadmin.TranslatePolicy), earlier...)
	return d.checkRestrictions(minioadmin.TranslatePolicy(text), translated...)
}
