package icebergapi

import (
	"encoding/base64"
	"iter"
	"math"
	"path"
	"strconv"
	"strings"

	"minikv/internal/iceberg"
	"minikv/proto/metapb"
)

// listingBytes is the memory for a page of keys and the names that a response collects.
const listingBytes = 8 << 20

func (c *call) listEntries() (any, error) {
	n := c.id.Namespace
	return c.attempt(func() (any, error) {
		names, next, err := c.listPage(n, c.entryNames)
		all := make([]iceberg.Identifier, len(names))
		for i, name := range names {
			all[i] = iceberg.Identifier{Namespace: n, Name: name}
		}
		return map[string]any{"identifiers": all, "next-page-token": next}, err
	})
}

func (c *call) listNamespaces() (_ any, err error) {
	if c.id.Namespace, err = c.parent(); err != nil {
		return nil, err
	}
	n := c.id.Namespace
	names, next, err := c.listPage(n, func(n iceberg.Namespace, after string) iter.Seq2[string, error] {
		return c.childNames(n, after, c.lookUpReadable)
	})
	all := make([]iceberg.Namespace, len(names))
	for i, name := range names {
		all[i] = n.Child(name)
	}
	return map[string]any{"namespaces": all, "next-page-token": next}, err
}

// lister lists names in a namespace, after the given one. An error is its last element.
type lister func(n iceberg.Namespace, after string) iter.Seq2[string, error]

// listPage returns the names that pageToken and pageSize select, and the next token if there are
// more. Without pageToken, the specification requires all names.
func (c *call) listPage(n iceberg.Namespace, list lister) (names []string, next *string, err error) {
	after, size, err := c.paging()
	if err != nil {
		return nil, nil, err
	}
	if err := c.hold(listingBytes); err != nil {
		return nil, nil, err
	}
	room := c.catalog.bodyMax
	for name, err := range list(n, after) {
		if err != nil {
			return nil, nil, err
		}
		if len(names) == size {
			return names, new(base64.RawURLEncoding.EncodeToString([]byte(names[size-1]))), nil
		}
		room -= int64(len(n.EntriesPrefix()) + len(name))
		if room < 0 && len(names) >= pageKeys {
			return nil, nil, badRequest("There are too many names for one response. List them in pages, beginning with an empty pageToken.")
		}
		names = append(names, name)
	}
	if len(names) == 0 && len(n) > 0 {
		_, err = c.findNamespace(n)
	}
	return names, nil, err
}

func (c *call) paging() (after string, size int, err error) {
	last, err := base64.RawURLEncoding.DecodeString(c.query.Get("pageToken"))
	if err != nil || (len(last) > 0 && iceberg.CheckName(string(last)) != nil) {
		return "", 0, badRequest("The pageToken is not one that the catalog has issued.")
	}
	size = pageKeys
	if c.query.Has("pageSize") {
		if size, err = strconv.Atoi(c.query.Get("pageSize")); err != nil || size < 1 {
			return "", 0, badRequest("The pageSize %q is not a positive number.", c.query.Get("pageSize"))
		}
	}
	if !c.query.Has("pageToken") {
		return "", math.MaxInt, nil
	}
	return string(last), min(size, pageKeys), nil
}

// entryNames lists the entries of the route's kind. One that is damaged, or that the caller may not
// read, counts as a table, because its name is taken.
func (c *call) entryNames(n iceberg.Namespace, after string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for s, err := range c.objectsIn(n.EntriesPrefix(), after) {
			if err != nil {
				yield("", err)
				return
			}
			if !isEntry(s) {
				continue
			}
			e, err := c.readEntry(s)
			if isDamaged(err) || isDenied(err) {
				e.Kind = iceberg.Table
			} else if err != nil {
				yield("", err)
				return
			}
			if e.Kind == c.kind && !yield(path.Base(s.Key), nil) {
				return
			}
		}
	}
}

// childNames lists the namespaces in n: those of its directories in which lookUp finds a record.
func (c *call) childNames(n iceberg.Namespace, after string, lookUp func([]string) ([]stored, error)) iter.Seq2[string, error] {
	q := &metapb.ListObjectsQuery{Prefix: n.Prefix(), Delimiter: "/"}
	if after != "" {
		q.After = n.Child(after).Prefix()
	}
	return func(yield func(string, error) bool) {
		for page, err := range c.pages(q) {
			if err != nil {
				yield("", err)
				return
			}
			records, err := lookUp(childKeys(n, page))
			if err != nil {
				yield("", err)
				return
			}
			for _, s := range records {
				name, _, _ := strings.Cut(strings.TrimPrefix(s.Key, n.Prefix()), "/")
				if s.Row != nil && !yield(name, nil) {
					return
				}
			}
		}
	}
}

// readableNamespaces lists the namespaces of all levels that the caller can reach by listing.
func (c *call) readableNamespaces() iter.Seq2[iceberg.Namespace, error] {
	return func(yield func(iceberg.Namespace, error) bool) {
		for parents := []iceberg.Namespace{nil}; len(parents) > 0; parents = parents[1:] {
			for name, err := range c.childNames(parents[0], "", c.lookUpReadable) {
				if isDenied(err) {
					break
				}
				if err != nil {
					yield(nil, err)
					return
				}
				child := parents[0].Child(name)
				if !yield(child, nil) {
					return
				}
				parents = append(parents, child)
			}
		}
	}
}

// childKeys returns the keys that the records of the directories in a page would have.
func childKeys(n iceberg.Namespace, page []stored) (keys []string) {
	for _, s := range page {
		name, isDirectory := strings.CutSuffix(strings.TrimPrefix(s.Key, n.Prefix()), "/")
		if child := n.Child(name); isDirectory && child.Check() == nil {
			keys = append(keys, child.Key())
		}
	}
	return keys
}

func (c *call) lookUpAll(keys []string) ([]stored, error) { return c.lookUp(c.scanAsk(), keys...) }

// lookUpReadable leaves out the keys that the caller may not read.
func (c *call) lookUpReadable(keys []string) ([]stored, error) {
	found, err := c.lookUpAll(keys)
	if !isDenied(err) {
		return found, err
	}
	for _, key := range keys {
		one, err := c.lookUp(c.scanAsk(), key)
		if err != nil && !isDenied(err) {
			return nil, err
		}
		found = append(found, one...)
	}
	return found, nil
}
