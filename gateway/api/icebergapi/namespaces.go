package icebergapi

import (
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"

	"minikv/gateway/objects"
	"minikv/internal/iceberg"
)

// locationProperty names the directory of a namespace's new tables. It is stored only if it differs
// from the namespace's prefix.
const locationProperty = "location"

// namespaceBody is the request that creates a namespace, and the response that describes one.
type namespaceBody struct {
	Namespace  iceberg.Namespace `json:"namespace"`
	Properties map[string]string `json:"properties"`
}

// findNamespace returns the object of a namespace that exists.
func (c *call) findNamespace(n iceberg.Namespace) (stored, error) {
	s, err := c.lookUpOne(n.Key())
	if err == nil && s.Row == nil {
		return s, c.revealAbsence(s.Key, noSuchNamespace(n))
	}
	return s, err
}

func (c *call) readNamespace(n iceberg.Namespace) (s stored, record iceberg.NamespaceRecord, err error) {
	if s, err = c.findNamespace(n); err != nil {
		return s, record, err
	}
	if err := c.holdRecords(s); err != nil {
		return s, record, err
	}
	text, err := c.read(s, iceberg.NamespaceBytesMax)
	if err != nil {
		return s, record, err
	}
	if record, err = iceberg.ParseNamespaceRecord(text); err != nil {
		return s, record, &damagedError{s.Key, err.Error()}
	}
	return s, record, nil
}

// addToNamespace returns the operation that belongs in each batch that creates a name in a
// namespace. It changes the ETag of the record, so either that batch or a concurrent drop fails.
func (c *call) addToNamespace(n iceberg.Namespace) (objects.BatchOp, error) {
	s, record, err := c.readNamespace(n)
	if err != nil {
		return objects.BatchOp{}, err
	}
	return s.replace(record.Encode()), nil
}

func (c *call) location(key string) string { return iceberg.Location(string(c.bucket), key) }

func (c *call) describeNamespace(n iceberg.Namespace, properties map[string]string) namespaceBody {
	all := map[string]string{locationProperty: c.location(n.Prefix())}
	maps.Copy(all, properties)
	return namespaceBody{n, all}
}

// tablesPrefix returns the prefix of the default directories of a namespace's tables.
func (c *call) tablesPrefix(n iceberg.Namespace) (string, error) {
	_, record, err := c.readNamespace(n)
	location, isSet := record.Properties[locationProperty]
	if err != nil || !isSet {
		return n.Prefix(), err
	}
	return c.parseNamespaceLocation(location)
}

func (c *call) parseNamespaceLocation(location string) (string, error) {
	prefix, err := iceberg.ParseParentLocation(string(c.bucket), location)
	if err != nil {
		return "", privateError{badRequest("The location %q of the namespace cannot be used: %v.", location, err)}
	}
	return prefix, nil
}

// encodeNamespace validates the properties of a namespace, and returns its record.
func (c *call) encodeNamespace(n iceberg.Namespace, properties map[string]string) ([]byte, error) {
	if strings.TrimSuffix(properties[locationProperty], "/") == c.location(n.Prefix()) {
		delete(properties, locationProperty)
	}
	if location, isSet := properties[locationProperty]; isSet {
		if _, err := c.parseNamespaceLocation(location); err != nil {
			return nil, err
		}
	}
	text := iceberg.NamespaceRecord{Properties: properties}.Encode()
	if len(text) > iceberg.NamespaceBytesMax {
		return nil, badRequest("The properties of a namespace may have at most %d bytes.", iceberg.NamespaceBytesMax)
	}
	return text, nil
}

func (c *call) createNamespace() (any, error) {
	var q namespaceBody
	if err := decode(c.body, &q); err != nil {
		return nil, err
	}
	n := q.Namespace
	if err := n.Check(); err != nil {
		return nil, badRequest("The namespace is not valid: %v.", err)
	}
	text, err := c.encodeNamespace(n, q.Properties)
	if err != nil {
		return nil, err
	}
	return c.attempt(func() (any, error) {
		s, err := c.lookUpOne(n.Key())
		if err != nil {
			return nil, err
		}
		if s.Row != nil {
			return nil, alreadyExists("namespace", n)
		}
		if err := c.checkHasNoTwin(iceberg.Identifier{Namespace: n}); err != nil {
			return nil, err
		}
		ops := []objects.BatchOp{s.replace(text)}
		if len(n) > 1 {
			add, err := c.addToNamespace(n.Parent())
			if err != nil {
				return nil, err
			}
			ops = append(ops, add)
		}
		return c.describeNamespace(n, q.Properties), c.write(ops...)
	}, n.Parent().Key())
}

func (c *call) loadNamespace() (any, error) {
	return c.attempt(func() (any, error) {
		_, record, err := c.readNamespace(c.id.Namespace)
		return c.describeNamespace(c.id.Namespace, record.Properties), err
	})
}

func (c *call) updateProperties() (any, error) {
	n := c.id.Namespace
	var q struct {
		Removals []string
		Updates  map[string]string
	}
	if err := decode(c.body, &q); err != nil {
		return nil, err
	}
	removals := slices.Compact(slices.Sorted(slices.Values(q.Removals)))
	for _, name := range removals {
		if _, both := q.Updates[name]; both {
			return nil, newError(http.StatusUnprocessableEntity, "UnprocessableEntityException", "The property %q is both set and removed.", name)
		}
	}
	return c.attempt(func() (any, error) {
		s, record, err := c.readNamespace(n)
		if err != nil {
			return nil, err
		}
		report := changeProperties(record.Properties, q.Updates, removals)
		text, err := c.encodeNamespace(n, record.Properties)
		if err != nil {
			return nil, err
		}
		return report, c.write(s.replace(text))
	}, n.Key())
}

// changeProperties changes properties, and returns the names by what has happened to them.
func changeProperties(properties, updates map[string]string, removals []string) map[string][]string {
	report := map[string][]string{"updated": {}, "removed": {}, "missing": {}}
	for _, name := range removals {
		outcome := "missing"
		if _, ok := properties[name]; ok {
			outcome = "removed"
		}
		report[outcome] = append(report[outcome], name)
		delete(properties, name)
	}
	report["updated"] = append(report["updated"], slices.Sorted(maps.Keys(updates))...)
	maps.Copy(properties, updates)
	return report
}

func (c *call) dropNamespace() (any, error) {
	n := c.id.Namespace
	return c.attempt(func() (any, error) {
		// The record is read first, so that its condition covers the listings.
		s, err := c.findNamespace(n)
		if err != nil {
			return nil, err
		}
		leftovers, err := c.requireEmpty(n)
		if err != nil {
			return nil, err
		}
		return nil, c.write(append(leftovers, s.remove())...)
	}, n.Key())
}

// requireEmpty refuses a namespace that holds anything. It returns the operations that delete up to
// a page of the empty entries that renames have left.
func (c *call) requireEmpty(n iceberg.Namespace) (leftovers []objects.BatchOp, err error) {
	if err := c.hold(listingBytes); err != nil {
		return nil, err
	}
	notEmpty := func(name string) error {
		return newError(http.StatusConflict, "NamespaceNotEmptyException", "The namespace %s is not empty: it holds %q.", n, name)
	}
	for s, err := range c.objectsIn(n.EntriesPrefix(), "") {
		switch {
		case err != nil:
			return nil, err
		case isEntry(s):
			return nil, notEmpty(path.Base(s.Key))
		case s.size() == 0 && len(leftovers) < pageKeys:
			leftovers = append(leftovers, s.remove())
		}
	}
	for name, err := range c.childNames(n, "", c.lookUpAll) {
		if err != nil {
			return nil, err
		}
		return nil, notEmpty(name)
	}
	return leftovers, nil
}
