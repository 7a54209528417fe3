package setup

// This file has the items of the documents that are lists of rules or tags. Commands can add to
// them, so a declaration changes only its own elements.

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/s3"
	"minikv/internal/meta/lifecycle"
)

const (
	documentCORS      = "cors"
	documentLifecycle = "lifecycle"
)

func (w *Worker) ruleDocument(b *Bucket, name string) *item {
	declared := b.Documents[name]
	it := bucketItem(b, name, elementDigests(declared))
	it.compare = func(ctx context.Context) (state, error) {
		set, err := w.storedDocuments(ctx, b.Name)
		return compareValues(set[name] != nil, elementDigests(set[name]), it.value), ignoreMissing(err)
	}
	it.apply = func(ctx context.Context, e *entry) error {
		return w.editDocument(ctx, b.Name, name, func(stored bucketconfig.Document) (bucketconfig.Document, error) {
			if name == documentLifecycle {
				if err := w.checkExpiry(ctx, b.Name, stored, declared); err != nil {
					return nil, err
				}
			}
			// Nothing shows which elements are those of a declaration from before the record.
			if e.By[w.Gateway].Differs != equal {
				return declared, nil
			}
			return replaceElements(name, stored, declared, e.Value)
		})
	}
	return it
}

func elementDigest(element any) string {
	text, _ := json.Marshal(element) // This cannot fail, because elements are plain data.
	return digestOf(text)
}

func digestsOfElements[T any](elements []T) string {
	var digests []string
	for _, element := range elements {
		digests = append(digests, elementDigest(element))
	}
	return strings.Join(digests, " ")
}

// elementDigests identifies the elements of a document, which may be nil.
func elementDigests(d bucketconfig.Document) string {
	switch d := d.(type) {
	case bucketconfig.Lifecycle:
		return digestsOfElements(d.Rules.Rules)
	case bucketconfig.Tagging:
		return digestsOfElements(d)
	case bucketconfig.CORS:
		return digestsOfElements(d)
	}
	return ""
}

// replaceElements returns stored with the elements of declared in place of those that have the
// digests earlier. Both documents and the result may be nil.
func replaceElements(name string, stored, declared bucketconfig.Document, earlier string) (bucketconfig.Document, error) {
	var next bucketconfig.Document
	switch stored := stored.(type) {
	case bucketconfig.Lifecycle:
		var added []lifecycle.Rule
		if d, ok := declared.(bucketconfig.Lifecycle); ok {
			added = d.Rules.Rules
		}
		rules := replace(stored.Rules.Rules, added, earlier, isSameRule)
		next = bucketconfig.Lifecycle{Rules: &lifecycle.Rules{Rules: rules, Smallest: stored.Smallest}}
	case bucketconfig.Tagging:
		added, _ := declared.(bucketconfig.Tagging)
		next = replace(stored, added, earlier, func(a, b s3.Tag) bool { return a.Key == b.Key })
	case bucketconfig.CORS:
		added, _ := declared.(bucketconfig.CORS)
		next = replace(stored, added, earlier, func(a, b bucketconfig.CORSRule) bool { return slices.Equal(a.Origins, b.Origins) })
	default:
		return declared, nil
	}
	if elementDigests(next) == "" {
		return nil, nil
	}
	return bucketconfig.TypeOf(name).Parse(textOf(next)) // Parse checks the limits.
}

// replace returns added, and then those of stored that have neither an earlier digest nor the same
// subject as an added one.
func replace[S ~[]T, T any](stored, added S, earlier string, isSame func(a, b T) bool) S {
	kept := slices.DeleteFunc(slices.Clone(stored), func(old T) bool {
		isSuperseded := slices.ContainsFunc(added, func(element T) bool { return isSame(old, element) })
		return isSuperseded || strings.Contains(earlier, elementDigest(old))
	})
	return slices.Concat(added, kept)
}

func isSameRule(a, b lifecycle.Rule) bool {
	hasSameID := a.ID != "" && a.ID == b.ID
	return hasSameID || (covers(&a, &b) && covers(&b, &a))
}
