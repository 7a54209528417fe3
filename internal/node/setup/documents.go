package setup

// This file has the items of a bucket's documents. Commands and declarations can both write to its
// policy, so a declaration changes only its own statements.

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"minikv/gateway/auth/publicaccess"
	"minikv/gateway/bucketconfig"
	"minikv/internal/object"
)

func (w *Worker) documents(b *Bucket) (all []*item) {
	for _, name := range slices.Sorted(maps.Keys(b.Documents)) {
		if name != propertyPolicy {
			all = append(all, w.ruleDocument(b, name))
		}
	}
	if b.Documents[propertyPolicy] != nil {
		all = append(all, w.bucketPolicy(b))
	}
	if !b.Public.IsOff() {
		all = append(all, w.publicAccess(b))
	}
	return all
}

// storedDocuments returns the documents of a bucket that root owns.
func (w *Worker) storedDocuments(ctx context.Context, bucket string) (bucketconfig.Set, error) {
	if _, err := w.ownBucket(ctx, bucket); err != nil {
		return nil, err
	}
	return w.Objects.Documents(ctx, serviceAsk(bucket))
}

func textOf(d bucketconfig.Document) []byte {
	if d == nil {
		return nil
	}
	return d.AppendXML(nil)
}

// editDocument replaces a document by the result of edit, or removes it if that is nil. It fails
// with a transient error if somebody else changes the document meanwhile.
func (w *Worker) editDocument(ctx context.Context, bucket, name string, edit func(bucketconfig.Document) (bucketconfig.Document, error)) error {
	set, err := w.storedDocuments(ctx, bucket)
	if err != nil {
		return err
	}
	next, err := edit(set[name])
	if err != nil || slices.Equal(textOf(next), textOf(set[name])) {
		return err
	}
	t := bucketconfig.TypeOf(name)
	action, line := t.Write, name+" set"
	if next == nil {
		action, line = t.Remove(), name+" removed"
	}
	permit, err := w.permit(ctx, bucket, action)
	if err != nil {
		return err
	}
	if p, ok := next.(*bucketconfig.Policy); ok {
		if p.IDs, err = w.Identities.Bind(ctx, p.Policy); err != nil {
			return err
		}
	}
	if err := w.Objects.ReplaceDocument(ctx, permit, t, next, object.DocumentDigest(textOf(set[name]))); err != nil {
		return err
	}
	w.recordChange(kindBucket, bucket, line, action)
	return nil
}

func (w *Worker) withdrawDocument(ctx context.Context, e *entry, isBucketDeclared bool) error {
	switch {
	case !e.Granted:
		return nil
	case e.Property == propertyPublic:
		return w.setPublic(ctx, e.Name, publicaccess.Mode{}, "")
	case e.Property == propertyPolicy:
		return w.replaceStatements(ctx, e.Name, nil, func(s statement) bool {
			return strings.Contains(e.Value, s.digest) && (isBucketDeclared || !s.denies)
		})
	}
	return w.editDocument(ctx, e.Name, e.Property, func(stored bucketconfig.Document) (bucketconfig.Document, error) {
		return replaceElements(e.Property, stored, nil, e.Value)
	})
}

// statement is a statement of a bucket policy.
type statement struct {
	text   json.RawMessage
	digest string
	denies bool
}

// statementsOf returns the statements of a valid policy, which may be nil, and its other elements.
func statementsOf(d bucketconfig.Document) (all []statement, elements map[string]json.RawMessage) {
	if json.Unmarshal(textOf(d), &elements) != nil {
		return nil, nil
	}
	var texts []json.RawMessage
	if json.Unmarshal(elements["Statement"], &texts) != nil {
		texts = []json.RawMessage{elements["Statement"]}
	}
	for _, text := range texts {
		var s struct{ Effect string }
		_ = json.Unmarshal(text, &s) // The policy is valid.
		all = append(all, statement{text, policyDigest(text), s.Effect == "Deny"})
	}
	return all, elements
}

func digestsOf(d bucketconfig.Document) (digests []string) {
	all, _ := statementsOf(d)
	for _, s := range all {
		digests = append(digests, s.digest)
	}
	slices.Sort(digests)
	return digests
}

func (w *Worker) bucketPolicy(b *Bucket) *item {
	declared := b.Documents[propertyPolicy]
	it := bucketItem(b, propertyPolicy, strings.Join(digestsOf(declared), " "))
	it.compare = func(ctx context.Context) (state, error) {
		set, err := w.storedDocuments(ctx, b.Name)
		it.grants = w.hasHadDocuments(ctx, b.Name)
		return compareValues(set[propertyPolicy] != nil, strings.Join(digestsOf(set[propertyPolicy]), " "), it.value), ignoreMissing(err)
	}
	it.apply = func(ctx context.Context, e *entry) error {
		// Nothing shows which statements are those of a declaration from before the record.
		replacesAll := e.By[w.Gateway].Differs != equal
		return w.replaceStatements(ctx, b.Name, declared, func(s statement) bool {
			return replacesAll || strings.Contains(e.Value, s.digest) || strings.Contains(it.value, s.digest)
		})
	}
	return it
}

// hasHadDocuments reports whether somebody can have removed the policy of a bucket.
func (w *Worker) hasHadDocuments(ctx context.Context, bucket string) bool {
	row, err := w.ownBucket(ctx, bucket)
	return err != nil || row.Revision != 0
}

// replaceStatements removes some statements from a bucket's policy, and adds those of declared,
// which may be nil.
func (w *Worker) replaceStatements(ctx context.Context, bucket string, declared bucketconfig.Document, removes func(statement) bool) error {
	return w.editDocument(ctx, bucket, propertyPolicy, func(stored bucketconfig.Document) (bucketconfig.Document, error) {
		old, elements := statementsOf(stored)
		kept := slices.DeleteFunc(slices.Clone(old), removes)
		switch {
		case len(kept) == 0:
			return declared, nil
		case len(kept) == len(old) && declared == nil:
			return stored, nil
		}
		added, _ := statementsOf(declared)
		var texts []json.RawMessage
		for _, s := range append(kept, added...) {
			texts = append(texts, s.text)
		}
		elements["Statement"], _ = json.Marshal(texts) // This cannot fail, because all values come from JSON.
		text, _ := json.Marshal(elements)
		return bucketconfig.TypeOf(propertyPolicy).Parse(text)
	})
}

func (w *Worker) publicAccess(b *Bucket) *item {
	it := bucketItem(b, propertyPublic, strings.Join(b.Public.Words(), ","))
	it.remedy = "minikv bucket " + b.Name + " --public " + it.value + " --yes"
	it.compare = func(ctx context.Context) (state, error) {
		set, err := w.storedDocuments(ctx, b.Name)
		if err != nil {
			return absent, ignoreMissing(err)
		}
		if w.KeepImportedPrivate && set[bucketconfig.ImportRecordName] != nil {
			return equal, nil
		}
		it.grants = w.hasHadDocuments(ctx, b.Name)
		grants, err := publicaccess.Parse(b.Name, "", string(textOf(set[propertyPolicy])))
		if err != nil {
			return different, err
		}
		stored := grants.Mode()
		if stored == asIn060(b.Public) {
			return equal, nil
		}
		return compareValues(!stored.IsOff(), strings.Join(stored.Words(), ","), it.value), nil
	}
	it.apply = func(ctx context.Context, e *entry) error { return w.setPublic(ctx, b.Name, b.Public, e.Value) }
	return it
}

// asIn060 returns what release 0.6.0 has stored for the same words.
func asIn060(m publicaccess.Mode) publicaccess.Mode {
	m.List = m.List || m.Download
	m.Delete = m.Delete || m.Upload
	return m
}

// withoutRevoked removes the words from m that the earlier declaration had, and stored lacks.
func withoutRevoked(m, stored publicaccess.Mode, earlier string) publicaccess.Mode {
	declared, _ := publicaccess.ParseMode(earlier) // It is empty if there was none.
	m.Download = m.Download && (stored.Download || !declared.Download)
	m.List = m.List && (stored.List || !declared.List)
	m.Upload = m.Upload && (stored.Upload || !declared.Upload)
	m.Delete = m.Delete && (stored.Delete || !declared.Delete)
	return m
}

func (w *Worker) setPublic(ctx context.Context, bucket string, declared publicaccess.Mode, earlier string) error {
	return w.editDocument(ctx, bucket, propertyPolicy, func(stored bucketconfig.Document) (bucketconfig.Document, error) {
		grants, err := publicaccess.Parse(bucket, "", string(textOf(stored)))
		if err != nil {
			return nil, err
		}
		m := withoutRevoked(declared, grants.Mode(), earlier)
		if grants.Mode() == m {
			return stored, nil
		}
		text, err := grants.Set(m)
		if err != nil || text == "" {
			return nil, err
		}
		return bucketconfig.TypeOf(propertyPolicy).Parse([]byte(text))
	})
}

// hasFormerPublicPolicy reports whether a bucket has the policy that release 0.6.0 stored for a
// declared anonymous access. It begins with a statement that no command spells like this.
func (w *Worker) hasFormerPublicPolicy(ctx context.Context, bucket string) (bool, error) {
	const beginning = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":["s3:GetBucketLocation","s3:ListBucket`
	set, err := w.storedDocuments(ctx, bucket)
	if !isTransient(err) {
		err = nil
	}
	return strings.HasPrefix(string(textOf(set[propertyPolicy])), beginning), err
}
