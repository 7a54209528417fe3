package identity

import "minikv/gateway/iam/policy"

// allActionNames are the actions of all verbs. init fills it, since some verbs refer to it.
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

// malformedForMinIO is MinIO's code for a policy that it refuses.
const malformedForMinIO Code = "XMinioMalformedIAMPolicy"

// checkSupportedByMinIO refuses a new policy with a mistake for which MinIO refuses it.
func checkSupportedByMinIO(text string) error {
	if err := checkPolicy(text); err != nil { // bounds the size, too
		return err
	}
	for _, p := range LintPolicy(text) {
		if p.Unsupported {
			return fail(malformedForMinIO, "%s", p.Message)
		}
	}
	return nil
}
