package bucketconfig

import (
	"slices"

	"minikv/gateway/s3"
	"minikv/internal/meta/lifecycle"
)

// filter parses a Filter element if outer is set, and otherwise the And element inside it.
func (p *ruleParser) filter(outer bool) (*lifecycle.Filter, error) {
	f := new(lifecycle.Filter)
	hasChildren := false
	err := p.x.Children(func(name string) (err error) {
		hasChildren = true
		switch {
		case name == "Prefix" && f.Prefix == nil:
			f.Prefix, err = p.text()
		case name == "Tag":
			err = p.tag(f)
		case name == "ObjectSizeGreaterThan" && f.Above == nil:
			f.Above, err = p.size(name)
		case name == "ObjectSizeLessThan" && f.Below == nil:
			f.Below, err = p.size(name)
		case name == "And" && outer && f.And == nil:
			f.And, err = p.filter(false)
		default:
			err = s3.MalformedXML()
		}
		return err
	})
	n := countCriteria(f)
	lacksCriteria := n == 0 && (hasChildren || !outer)
	criteriaBesideAnd := f.And != nil && n > 1
	switch {
	case err != nil:
		return nil, err
	case lacksCriteria && !outer && p.asMinIO: // MinIO's clients leave the unused children empty.
		return nil, nil
	case lacksCriteria || criteriaBesideAnd:
		return nil, s3.MalformedXML()
	case f.Above != nil && f.Below != nil && *f.Above >= *f.Below-1:
		return nil, s3.NewError(s3.CodeInvalidRequest, "'ObjectSizeGreaterThan' must leave room below 'ObjectSizeLessThan'.")
	case outer && f.And == nil && n > 1: // several criteria without And are treated as if And enclosed them
		f = &lifecycle.Filter{And: f}
	}
	return f, nil
}

func countCriteria(f *lifecycle.Filter) int {
	n := len(f.Tags)
	for _, set := range []bool{f.Prefix != nil, f.Above != nil, f.Below != nil, f.And != nil} {
		if set {
			n++
		}
	}
	return n
}

func (p *ruleParser) tag(f *lifecycle.Filter) error {
	read := (*s3.XMLReader).Tag
	if p.asMinIO {
		read = readLooseTag
	}
	t, err := read(p.x)
	if unused := p.asMinIO && t == (s3.Tag{}); err != nil || unused {
		return err
	}
	if slices.ContainsFunc(f.Tags, func(o lifecycle.Tag) bool { return o.Key == t.Key }) {
		return s3.NewError(s3.CodeInvalidRequest, "Duplicate Tag Keys are not allowed.")
	}
	if t.Key == "" {
		return s3.NewError(s3.CodeInvalidTag, "The TagKey you have provided is invalid")
	}
	f.Tags = append(f.Tags, lifecycle.Tag(t))
	return nil
}

func (p *ruleParser) size(name string) (*int64, error) {
	n, err := p.number()
	if err == nil && n < 0 {
		err = s3.Errorf(s3.CodeInvalidArgument, "'%s' must not be negative", name)
	}
	return &n, err
}

// archiveClasses lists the storage classes whose objects must be restored before they are read.
// minikv has no archive and the objects would stay readable, so transitions to these classes are
// refused, as are uploads.
var archiveClasses = []string{"GLACIER", "DEEP_ARCHIVE"}

// transition reads a Transition or a NoncurrentVersionTransition.
func (p *ruleParser) transition(element string) error {
	var t lifecycle.Transition
	noncurrent := element == "NoncurrentVersionTransition"
	when := 0 // counts the elements that give the time, of which there must be one
	newer := 0
	err := p.x.Children(func(name string) (err error) {
		switch {
		case name == "StorageClass" && t.StorageClass == "":
			t.StorageClass, err = p.x.Trimmed()
		case name == "Days" && !noncurrent, name == "NoncurrentDays" && noncurrent:
			when++
			var n int64
			if n, err = p.number(); err == nil && (n < 0 || n > 1<<31-1) {
				err = s3.Errorf(s3.CodeInvalidArgument, "'%s' must be a nonnegative integer", name)
			}
			t.Days = int(n)
		case name == "Date" && !noncurrent:
			when++
			t.Date, err = p.date()
		case name == "NewerNoncurrentVersions" && noncurrent && newer == 0:
			err = p.newerVersions(&newer)
		default:
			err = s3.MalformedXML()
		}
		return err
	})
	toArchive := slices.Contains(archiveClasses, t.StorageClass)
	knownClass := toArchive || slices.Contains(lifecycle.Classes, t.StorageClass)
	switch {
	case err != nil:
		return err
	case when != 1 || !knownClass:
		return s3.MalformedXML()
	case !p.firstOccurrence(element + " " + t.StorageClass):
		return s3.Errorf(s3.CodeInvalidRequest, "'StorageClass' must be different for '%s' actions in the same 'Rule'.", element)
	case toArchive: // reported only if the whole document is valid
		p.unsupported = s3.Errorf(s3.CodeNotImplemented, "%s to %s is not implemented: there is no archive. Use GLACIER_IR.", element, t.StorageClass)
	}
	if noncurrent {
		transition := lifecycle.NoncurrentTransition{Days: t.Days, Newer: newer, StorageClass: t.StorageClass}
		p.NoncurrentTransitions = append(p.NoncurrentTransitions, transition)
	} else {
		p.Transitions = append(p.Transitions, t)
	}
	return nil
}
