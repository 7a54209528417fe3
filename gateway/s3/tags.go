package s3

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"minikv/internal/object"
)

// Tag is a key and value of an object's or bucket's tag set.
type Tag struct{ Key, Value string }

// tagLimit is the maximum size of a tag set, and the words that begin the error message for a
// larger set.
type tagLimit struct {
	max     int
	subject string
}

var (
	objectTags = tagLimit{object.TagsMax, "Object tags"}
	bucketTags = tagLimit{object.BucketTagsMax, "Bucket tag count"}
)

// ParseTagHeader parses the URL-encoded x-amz-tagging header ("k=v&k2=v2") and validates the tags
// like ParseTagging. It returns 400 InvalidArgument for a malformed header, an empty key or a
// duplicate key.
func ParseTagHeader(s string) ([]Tag, error) {
	q, err := ParseQuery(s)
	if err != nil {
		return nil, badTagHeader(s)
	}
	tags := make([]Tag, len(q))
	for i, p := range q {
		if _, twice := q[:i].Lookup(p.Name); twice || p.Name == "" {
			return nil, badTagHeader(s)
		}
		tags[i] = Tag{p.Name, p.Value}
	}
	if err := checkTags(tags, objectTags); err != nil {
		if strings.Contains(s, ",") { // The client probably separated the tags with ',' instead of '&'.
			return nil, badTagHeader(s)
		}
		return nil, err
	}
	return tags, nil
}

func badTagHeader(s string) *Error {
	return InvalidArgument("x-amz-tagging", s,
		"The header 'x-amz-tagging' shall be encoded as UTF-8 then URLEncoded URL query parameters without tag name duplicates.")
}

// ParseTagging parses the body of PutObjectTagging. A missing TagSet is treated as empty, because
// SDKs omit a nil list.
//
// It returns 400 MalformedXML for an invalid body, BadRequest for more than 10 tags, and InvalidTag
// for an invalid tag. A key has 1 to 128 characters, is unique, and does not begin with "aws:". A
// value has at most 256 characters. Both may contain only the characters that validTagText accepts.
func ParseTagging(body []byte) ([]Tag, error) { return parseTagging(body, objectTags) }

// CheckObjectTags refuses tags that an object cannot have.
func CheckObjectTags(tags []Tag) error { return checkTags(tags, objectTags) }

// ParseBucketTagging is like ParseTagging for PutBucketTagging, which allows 50 tags.
func ParseBucketTagging(body []byte) ([]Tag, error) { return parseTagging(body, bucketTags) }

func parseTagging(body []byte, limit tagLimit) ([]Tag, error) {
	var tags []Tag
	set := false
	err := ParseXML(body, "Tagging", func(x *XMLReader) error {
		return x.Children(func(name string) error {
			if name != "TagSet" || set {
				return MalformedXML()
			}
			set = true
			var err error
			tags, err = x.tags(limit)
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	return tags, nil
}

// tags parses and validates the Tag children of the current element.
func (x *XMLReader) tags(limit tagLimit) (tags []Tag, err error) {
	err = x.Children(func(name string) error {
		if name != "Tag" {
			return MalformedXML()
		}
		if len(tags) > tagsParsedMax {
			return limit.exceeded()
		}
		t, err := x.Tag()
		tags = append(tags, t)
		return err
	})
	if err != nil {
		return tags, err
	}
	return tags, checkTags(tags, limit)
}

// tagsParsedMax is the number of tags beyond which the parser stops and refuses the set as too
// large.
const tagsParsedMax = 64

// Tag consumes an element with a Key and a Value.
func (x *XMLReader) Tag() (Tag, error) {
	var t Tag
	var hasKey, hasValue bool
	err := x.Children(func(name string) (err error) {
		switch {
		case name == "Key" && !hasKey:
			hasKey = true
			t.Key, err = x.Text()
		case name == "Value" && !hasValue:
			hasValue = true
			t.Value, err = x.Text()
		default:
			err = MalformedXML()
		}
		return err
	})
	if err == nil && (!hasKey || !hasValue) {
		err = MalformedXML()
	}
	return t, err
}

func (l tagLimit) exceeded() *Error {
	return Errorf(CodeBadRequest, "%s cannot be greater than %d", l.subject, l.max)
}

// checkTags validates the size of a tag set and each of its tags.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/object-tagging.html
func checkTags(tags []Tag, limit tagLimit) error {
	if len(tags) > limit.max {
		return limit.exceeded()
	}
	for i, t := range tags {
		switch {
		case t.Key == "" || utf8.RuneCountInString(t.Key) > object.TagKeyMax || !validTagText(t.Key):
			return invalidTag("TagKey", object.TagKeyMax).With("TagKey", t.Key)
		case utf8.RuneCountInString(t.Value) > object.TagValueMax || !validTagText(t.Value):
			return invalidTag("TagValue", object.TagValueMax).With("TagKey", t.Key).With("TagValue", t.Value)
		case len(t.Key) >= 4 && strings.EqualFold(t.Key[:4], "aws:"):
			return NewError(CodeInvalidTag, "System tags cannot be added/updated by requester").With("TagKey", t.Key)
		}
		for _, o := range tags[:i] {
			if o.Key == t.Key {
				return NewError(CodeInvalidTag, "Cannot provide multiple Tags with the same key").With("TagKey", t.Key)
			}
		}
	}
	return nil
}

func invalidTag(part string, lengthMax int) *Error {
	return Errorf(CodeInvalidTag, "The %s you have provided is invalid: it can have up to %d letters, numbers, spaces and + - = . _ : / @",
		part, lengthMax)
}

// validTagText reports whether s contains only letters, marks, numbers, spaces and the characters
// "+-=._:/@".
func validTagText(s string) bool {
	for _, r := range s {
		if !unicode.In(r, unicode.L, unicode.M, unicode.N, unicode.Z) && !strings.ContainsRune("+-=._:/@", r) {
			return false
		}
	}
	return true
}

// AppendTagging appends the response body of GetObjectTagging or GetBucketTagging.
func AppendTagging(dst []byte, tags []Tag) []byte {
	dst = AppendRoot(dst, "Tagging")
	dst = append(dst, "<TagSet>"...)
	for _, t := range tags {
		dst = append(dst, "<Tag>"...)
		dst = AppendElement(dst, "Key", t.Key)
		dst = AppendElement(dst, "Value", t.Value)
		dst = append(dst, "</Tag>"...)
	}
	return append(dst, "</TagSet></Tagging>"...)
}
