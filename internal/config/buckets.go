package config

import (
	"slices"
	"strings"

	"minikv/internal/object"
)

// Bucket is one that is made at the start, with what it is to have.
type Bucket struct {
	Name      string
	Versioned bool
	Locked    bool   // objects can be locked, which takes versions
	Anonymous string // what everybody may do: download, upload or public, which is both; "": nothing
}

const allowedBuckets = "bucket names of 3 to 63 characters, separated by commas; each may be followed by :versioned, :locked and one anonymous access mode (:download, :upload or :public)"

// Anonymous are the words for what everybody may do in a bucket. They are those of
// `mc anonymous set`.
var Anonymous = []string{"download", "upload", "public"}

// ParseBucket reads a name with options: photos:versioned:download.
func ParseBucket(s string) (Bucket, error) {
	name, options, hasOptions := strings.Cut(s, ":")
	b := Bucket{Name: name}
	if _, err := object.ParseBucket(name); err != nil {
		return b, err
	}
	for option := range strings.SplitSeq(strings.ToLower(options), ":") {
		switch {
		case !hasOptions:
		case option == "versioned":
			b.Versioned = true
		case option == "locked":
			b.Versioned, b.Locked = true, true
		case b.Anonymous == "" && slices.Contains(Anonymous, option):
			b.Anonymous = option
		case option != "none" && option != "private": // mc's words for what holds anyway
			return b, errValue
		}
	}
	return b, nil
}

// setDefaultBuckets sets the names and, apart from them, what is to be special about the buckets.
func setDefaultBuckets(c *Config, s string) error {
	var names []string
	var special []Bucket
	for _, text := range parseList(s) {
		b, err := ParseBucket(text)
		if err != nil {
			return err
		}
		names = append(names, b.Name)
		if b != (Bucket{Name: b.Name}) {
			special = append(special, b)
		}
	}
	c.DefaultBuckets, c.SpecialBuckets = names, special
	return nil
}
