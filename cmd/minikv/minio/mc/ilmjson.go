package mc

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// singularElements lists the elements of a rule that are a single object in the JSON of MinIO's mc.
// In the AWS SDK each is a list, whose name ends with "s".
var singularElements = []string{"Transition", "NoncurrentVersionTransition"}

// minioOnly lists, in lower case, MinIO's extensions of lifecycle rules, which expire objects in
// ways that S3 cannot.
var minioOnly = []string{"expiredobjectallversions", "allversionsexpiration", "delmarkerexpiration"}

// minioNotes lists, in lower case, the elements that MinIO writes for information.
var minioNotes = []string{"updatedat", "expiryupdatedat", "xmlname"}

// parseRules parses lifecycle rules in the JSON format of MinIO's mc. It refuses MinIO's
// extensions, and unknown elements, without which a rule could expire more objects.
func parseRules(r io.Reader) ([]types.LifecycleRule, error) {
	var document struct{ Rules []map[string]any }
	d := json.NewDecoder(r)
	d.UseNumber()
	if err := d.Decode(&document); err != nil {
		return nil, fmt.Errorf("standard input is not a JSON object with Rules: %w", err)
	}
	if len(document.Rules) == 0 {
		return nil, errors.New("there are no Rules in the JSON")
	}
	all := make([]types.LifecycleRule, len(document.Rules))
	for n, given := range document.Rules {
		prune(given, isZero)
		for _, name := range singularElements {
			if one, ok := given[name]; ok {
				others, _ := given[name+"s"].([]any)
				given[name+"s"] = append(others, one)
				delete(given, name)
			}
		}
		rule := &all[n]
		if err := convert(given, rule); err != nil {
			return nil, fmt.Errorf("rule %d: %w", n+1, err)
		}
		var kept map[string]any
		if err := convert(rule, &kept); err != nil {
			return nil, err
		}
		for _, name := range missingElements(given, kept) {
			if slices.Contains(minioOnly, strings.ToLower(name)) {
				return nil, fmt.Errorf("rule %d has %s, which only MinIO supports; use NoncurrentVersionExpiration and ExpiredObjectDeleteMarker", n+1, name)
			}
			if !slices.Contains(minioNotes, strings.ToLower(name)) {
				return nil, fmt.Errorf("rule %d has the unknown element %s; correct its spelling, or remove it", n+1, name)
			}
		}
		completeRule(rule)
	}
	return all, nil
}

// completeRule adds the elements that S3 requires even if they are zero.
func completeRule(rule *types.LifecycleRule) {
	//lint:ignore SA1019 older files have it
	if rule.Filter == nil && rule.Prefix == nil {
		rule.Filter = &types.LifecycleRuleFilter{Prefix: aws.String("")}
	}
	for n, t := range rule.Transitions {
		if t.Days == nil && t.Date == nil {
			rule.Transitions[n].Days = aws.Int32(0)
		}
	}
	for n, t := range rule.NoncurrentVersionTransitions {
		rule.NoncurrentVersionTransitions[n].NoncurrentDays = aws.Int32(aws.ToInt32(t.NoncurrentDays))
	}
}

// isZero reports whether a JSON element has a value that MinIO's tools write to mean "not set". An
// empty tag value is valid, and does not count as unset.
func isZero(name string, value any) bool {
	switch v := value.(type) {
	case map[string]any:
		emptyTag := strings.EqualFold(name, "Tag") && len(v) == 1 && v["Value"] == ""
		return len(v) == 0 || emptyTag
	case []any:
		return len(v) == 0
	case string:
		if v == "" {
			return !strings.EqualFold(name, "Value")
		}
		return strings.HasPrefix(v, "0001-01-01T") // the zero time
	}
	return value == nil || value == false || value == json.Number("0")
}

// prune removes elements from decoded JSON, the innermost first.
func prune(x any, unwanted func(name string, value any) bool) {
	switch x := x.(type) {
	case map[string]any:
		for name, value := range x {
			prune(value, unwanted)
			if unwanted(name, value) {
				delete(x, name)
			}
		}
	case []any:
		for _, value := range x {
			prune(value, unwanted)
		}
	}
}

// missingElements returns the names of the JSON elements that given has and kept lacks. It compares
// names case-insensitively.
func missingElements(given, kept any) (names []string) {
	switch given := given.(type) {
	case map[string]any:
		known := map[string]any{}
		if kept, ok := kept.(map[string]any); ok {
			for name, value := range kept {
				known[strings.ToLower(name)] = value
			}
		}
		for _, name := range slices.Sorted(maps.Keys(given)) {
			if value, ok := known[strings.ToLower(name)]; ok {
				names = append(names, missingElements(given[name], value)...)
			} else {
				names = append(names, name)
			}
		}
	case []any:
		kept, _ := kept.([]any)
		for n := range min(len(given), len(kept)) {
			names = append(names, missingElements(given[n], kept[n])...)
		}
	}
	return names
}

// convert copies a value into another type through JSON.
func convert(from, into any) error {
	b, err := json.Marshal(from)
	if err != nil {
		return err
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	return d.Decode(into)
}

// formatRule returns a rule as JSON, without the elements that are not set.
func formatRule(rule types.LifecycleRule) json.RawMessage {
	var x map[string]any
	// This cannot fail, because the SDK's type has only strings, numbers and times.
	_ = convert(rule, &x)
	prune(x, func(_ string, value any) bool { return value == nil })
	for _, name := range singularElements {
		if list, _ := x[name+"s"].([]any); len(list) == 1 {
			x[name] = list[0]
			delete(x, name+"s")
		}
	}
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	_ = e.Encode(x) // This cannot fail, because x was decoded from JSON.
	return bytes.TrimSpace(out.Bytes())
}

func formatRules(all []types.LifecycleRule) []json.RawMessage {
	formatted := make([]json.RawMessage, len(all))
	for n, rule := range all {
		formatted[n] = formatRule(rule)
	}
	return formatted
}
