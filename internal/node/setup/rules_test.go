package setup

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const bucketHead = "buckets:\n  - name: photos\n"

func rule(lines string) string {
	return bucketHead + "    lifecycle:\n      - Expiration: {Days: 1}\n        " + lines + "\n"
}

// A value that a template left out must not widen a rule or drop a protection.
func TestMissingValuesAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		rule("Filter:\n          Prefix:"):                   "setup:6: Prefix has no value",
		rule("Prefix: ~"):                                    "setup:5: Prefix has no value",
		rule("Filter:"):                                      "setup:5: Filter has no value",
		rule("Filter: ''"):                                   "setup:5: lifecycle: Filter is empty",
		rule("Filter: []"):                                   "Filter is empty",
		rule("Filter: {Prefix: []}"):                         "Prefix is empty",
		rule("Filter: {Prefix: {}}"):                         "Prefix is empty",
		rule("Filter: {And: {}}"):                            "And is empty",
		rule("Filter: {And: {Prefix: a, Tags: []}}"):         "Tags is empty",
		rule("Filter: {Tag: {Key: a, Value: null}}"):         "Value has no value",
		rule("Filter: {Prefix: a}\n        Filter: {}"):      "setup:6: Filter appears twice",
		bucketHead + "    retention:\n":                      "setup:3: bucket: retention has no value",
		bucketHead + "    versioned:\n":                      "versioned has no value",
		bucketHead + "    quota:\n":                          "quota has no value",
		bucketHead + "---\nbuckets: [more]\n":                `line 3: "---" starts a second YAML document`,
		"groups:\n  - name: staff\n    policies:\n      -\n": "policies: an entry has no value",
		"policies:\n  - name: p\n    document: {Statement: {Effect: Allow, Action: 's3:*', Resource: '*', Condition: {StringNotEquals: {'aws:Referer': }}}}\n": "aws:Referer has no value",
	} {
		_, err := Read(text)
		require.ErrorContains(t, err, want, "%s", text)
	}
	for _, text := range []string{rule(`Filter: {Prefix: ""}`), rule("Filter: {}"), rule("ID:"), bucketHead + "    tags:\n    quota: 1.5T\n---\n"} {
		_, err := Read(text)
		require.NoError(t, err, "%s", text)
	}
}

func TestMisspelledKeysAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		rule("Filter: {Prefx: tmp/}"): `setup:5: lifecycle: unknown key "Prefx"; did you mean Prefix?`,
		rule("my_filter: {}"):         `setup:5: lifecycle: unknown key "my_filter"`,
		rule("Status: On"):            "the mistake is at or after Status",
		bucketHead + "    cors: [{AllowedOrigins: ['*'], AllowMethods: [GET]}]\n": `unknown key "AllowMethods"; did you mean AllowedMethods?`,
		bucketHead + "    retention: {Mode: GOVERNANCE, days: 3}\n":               `unknown key "days"; did you mean Days?`,
	} {
		_, err := Read(text)
		require.ErrorContains(t, err, want, "%s", text)
	}
}

func TestSizesInRulesMayHaveUnits(t *testing.T) {
	want, err := Read(rule("Filter: {And: {ObjectSizeGreaterThan: 1500000, ObjectSizeLessThan: 2147483648}}"))
	require.NoError(t, err)
	got, err := Read(rule("Filter: {And: {ObjectSizeGreaterThan: 1.5MB, ObjectSizeLessThan: 2Gi}}"))
	require.NoError(t, err)
	require.Equal(t, want, got)
	_, err = Read(rule("Filter: {ObjectSizeLessThan: 2X}"))
	require.ErrorContains(t, err, `setup:5: ObjectSizeLessThan: "2X" is not a size`)
}
