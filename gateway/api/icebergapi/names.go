package icebergapi

// A + in a URL has two readings: Java clients write a space that way, and others leave a plus sign
// unescaped. The names that exist decide which one a request means.

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"minikv/internal/iceberg"
	"minikv/proto/metapb"
	"minikv/sigv4"
)

// presence is what the caller can know about a name (C1).
type presence int

const (
	hidden presence = iota // the caller may not read it, and finds it in no listing
	missing
	present
)

// readings returns the identifiers that a path can mean, those with plus signs first.
func (a *address) readings() (all []iceberg.Identifier) {
	for _, n := range slices.CompactFunc([]iceberg.Namespace{a.id.Namespace, a.spaced.Namespace}, slices.Equal) {
		for _, name := range slices.Compact([]string{a.id.Name, a.spaced.Name}) {
			all = append(all, iceberg.Identifier{Namespace: n, Name: name})
		}
	}
	return all
}

// resolveNames sets c.id to the reading of the path that the request means.
func (c *call) resolveNames() error {
	readings := c.readings()
	if len(readings) == 1 {
		return nil
	}
	if id, ok := c.namedInBody(readings); ok {
		c.id = id
		return nil
	}
	found, err := c.existing(readings)
	switch {
	case err != nil:
		return err
	case len(found) == 0:
		c.id.Name = c.spaced.Name
		c.id.Namespace, err = c.likelierNamespace(c.id.Namespace, c.spaced.Namespace)
		return err
	case c.method == http.MethodDelete:
		if err := c.checkDropIsUnambiguous(found); err != nil {
			return err
		}
	}
	c.id = found[0]
	return nil
}

// checkDropIsUnambiguous refuses to drop found[0] if the client may mean something else, even
// something that does not exist, as in DROP TABLE IF EXISTS.
func (c *call) checkDropIsUnambiguous(found []iceberg.Identifier) error {
	if len(found) > 1 {
		return ambiguousDrop(found[0], found[1])
	}
	// A client writes all names in the same way, and the character that it escapes is not its raw +.
	path, _ := sigv4.SplitTarget(c.HTTP.RequestURI)
	asPlus, asSpace := found[0].Key() == c.id.Key(), found[0].Key() == c.spaced.Key()
	switch {
	case asPlus && strings.Contains(strings.ToUpper(path), "%2B"):
		return ambiguousDrop(c.id, c.spaced)
	case asSpace && strings.Contains(path, "%20"), !asPlus && !asSpace:
		return ambiguousDrop(c.id, found[0])
	case slices.Equal(c.id.Namespace, c.spaced.Namespace):
		return nil
	}
	namespaces, err := c.existing([]iceberg.Identifier{{Namespace: c.id.Namespace}, {Namespace: c.spaced.Namespace}})
	if len(namespaces) > 1 {
		return ambiguousDrop(namespaces[0], namespaces[1])
	}
	return err
}

func ambiguousDrop(a, b iceberg.Identifier) error {
	return badRequest("Nothing was dropped, because the + in the path can mean both %q and %q. "+
		"Write a space as %%20 and a plus sign as %%2B, or rename one of them.", fullName(a), fullName(b))
}

// checkHasNoTwin refuses a new name if one exists that differs only in spaces and plus signs,
// because a Java client would get the wrong one. The twin may be the one that is renamed to id.
func (c *call) checkHasNoTwin(id iceberg.Identifier, renamed ...iceberg.Identifier) error {
	for _, swap := range []*strings.Replacer{strings.NewReplacer(" ", "+"), strings.NewReplacer("+", " ")} {
		twin := iceberg.Identifier{Namespace: slices.Clone(id.Namespace), Name: swap.Replace(id.Name)}
		if id.Name == "" {
			for i, level := range twin.Namespace {
				twin.Namespace[i] = swap.Replace(level)
			}
		}
		isRenamed := len(renamed) > 0 && twin.Key() == renamed[0].Key()
		if fullName(twin) == fullName(id) || isRenamed {
			continue
		}
		p, err := c.presenceOf(twin)
		if err != nil {
			return err
		}
		if p == present {
			return badRequest("%q cannot be created beside %q, because Java clients write both in the same way. Choose another name.",
				fullName(id), fullName(twin))
		}
	}
	return nil
}

func fullName(id iceberg.Identifier) string {
	if id.Name == "" {
		return id.Namespace.String()
	}
	return id.String()
}

// namedInBody returns the reading that a commit repeats in its body.
func (c *call) namedInBody(readings []iceberg.Identifier) (iceberg.Identifier, bool) {
	var q struct{ Identifier iceberg.Identifier }
	if c.method != http.MethodPost || json.Unmarshal(c.body, &q) != nil || q.Identifier.Check() != nil {
		return iceberg.Identifier{}, false
	}
	return q.Identifier, slices.ContainsFunc(readings, func(id iceberg.Identifier) bool { return id.Key() == q.Identifier.Key() })
}

// parent returns the namespace in the query parameter of that name. In a query, a + usually means
// a space, so that reading comes first.
func (c *call) parent() (iceberg.Namespace, error) {
	if c.query.Get("parent") == "" {
		return nil, nil
	}
	spaced, err := iceberg.ParseNamespace(c.query.Get("parent"), levelSeparator)
	if err != nil {
		return nil, badRequest("The parent is not valid: %v.", err)
	}
	_, raw := sigv4.SplitTarget(c.HTTP.RequestURI)
	literal, err := sigv4.ParseQuery(strings.ReplaceAll(raw, "+", "%2B"))
	if err != nil {
		return nil, err
	}
	return c.likelierNamespace(spaced, strings.Split(literal.Get("parent"), levelSeparator))
}

// likelierNamespace returns first if it exists or if second is hidden, and otherwise second.
func (c *call) likelierNamespace(first, second iceberg.Namespace) (iceberg.Namespace, error) {
	if slices.Equal(first, second) {
		return first, nil
	}
	if p, err := c.presenceOf(iceberg.Identifier{Namespace: first}); err != nil || p == present {
		return first, err
	}
	if p, err := c.presenceOf(iceberg.Identifier{Namespace: second}); err != nil || p == hidden {
		return first, err
	}
	return second, nil
}

func (c *call) existing(readings []iceberg.Identifier) (found []iceberg.Identifier, err error) {
	for _, id := range readings {
		p, err := c.presenceOf(id)
		if err != nil {
			return nil, err
		}
		if p == present {
			found = append(found, id)
		}
	}
	return found, nil
}

// presenceOf looks for an entry of the route's kind, or for a namespace if id has no name.
func (c *call) presenceOf(id iceberg.Identifier) (presence, error) {
	key := id.Key()
	if id.Name == "" {
		key = id.Namespace.Key()
	}
	found, err := c.lookUp(c.scanAsk(), key)
	switch {
	case isDenied(err):
		return c.presenceInListing(key)
	case err != nil || found[0].size() == 0:
		return missing, err
	case id.Name == "":
		return present, nil
	}
	// An entry that cannot be read may have either kind. The request itself reports the error.
	if e, err := c.readEntry(found[0]); err == nil && e.Kind != c.kind {
		return missing, nil
	}
	return present, nil
}

// presenceInListing looks for an object that the caller may not read.
func (c *call) presenceInListing(key string) (presence, error) {
	defer func() { c.used = usedKeys{} }() // The logs must not show the request as denied.
	for page, err := range c.pages(&metapb.ListObjectsQuery{Prefix: key}) {
		if err != nil && !isDenied(err) {
			return hidden, err
		}
		if len(page) > 0 && page[0].Key == key && page[0].size() > 0 {
			return present, nil
		}
	}
	return hidden, nil
}
