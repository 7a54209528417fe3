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

// singularElements names the elements that are one object in the JSON of MinIO's mc. The SDK has a
// list, whose name ends with "s".
var singularElements = []string{"Transition", "NoncurrentVersionTransition"}

// minioOnly names the elements with which MinIO expires more than S3 can.
var minioOnly = []string{"expiredobjectallversions", "allversionsexpiration", "delmarkerexpiration"}

// parseRules reads lifecycle rules. It refuses elements that MinIO would act on and S3 lacks, and
// unknown ones in a filter. It warns about other unknown ones, which MinIO's mc also ignores.
func (s *session) parseRules(r io.Reader) ([]types.LifecycleRule, error) {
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
		for name, value := range given {
			if unknown := missingElements(value, kept["Filter"]); strings.EqualFold(name, "Filter") && len(unknown) > 0 {
				return nil, fmt.Errorf("the Filter of rule %d has the unknown element %q; without it the rule would apply to more objects", n+1, unknown[0])
			}
		}
		for _, name := range missingElements(given, kept) {
			if slices.Contains(minioOnly, strings.ToLower(name)) {
				return nil, fmt.Errorf("rule %d has %s, which only MinIO supports; use NoncurrentVersionExpiration and ExpiredObjectDeleteMarker", n+1, name)
			}
			s.warn("rule %d has the unknown element %s, which is ignored", n+1, name)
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

// isZero reports whether an element is one that MinIO's tools write for "not set". The value of a
// tag may be empty.
func isZero(name string, value any) bool {
	switch v := value.(type) {
	case map[string]any:
		return len(v) == 0 || strings.EqualFold(name, "Tag") && len(v) == 1 && v["Value"] == ""
	case []any:
		return len(v) == 0
	case string:
		return v == "" && !strings.EqualFold(name, "Value") || strings.HasPrefix(v, "0001-01-01T")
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

// missingElements returns the names of the elements that given has and kept lacks, in any letter
// case.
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

// formatRule is the JSON of a rule, without the elements that are not set.
func formatRule(rule types.LifecycleRule) json.RawMessage {
	var x map[string]any
	_ = convert(rule, &x) // the SDK's type has only strings, numbers and times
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
	_ = e.Encode(x) // it was decoded from JSON
	return bytes.TrimSpace(out.Bytes())
}

func formatRules(all []types.LifecycleRule) []json.RawMessage {
	formatted := make([]json.RawMessage, len(all))
	for n, rule := range all {
		formatted[n] = formatRule(rule)
	}
	return formatted
}
