package config

import (
	"slices"
	"strings"

	"minikv/internal/object"
)

// Bucket is an entry of the setting default-buckets: a bucket to create at startup, with its
// options.
type Bucket struct {
	Name      string
	Versioned bool
	Locked    bool // enables object lock, which requires versioning
	// Anonymous lists what anonymous clients may do, separated by commas.
	Anonymous string
}

const allowedBuckets = "bucket names of 3 to 63 characters, separated by commas; each may be followed by :versioned, :locked and what everybody may do (:download, :list, :upload, :delete)"

// anonymousWords are the words of publicaccess.ParseMode that grant something.
var anonymousWords = []string{"download", "list", "upload", "delete", "public"}

// ParseBucket parses a bucket name with options, such as photos:versioned:download.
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
		case slices.Contains(anonymousWords, option):
			b.Anonymous = strings.TrimPrefix(b.Anonymous+","+option, ",")
		case option != "none" && option != "private": // mc's names for the default access
			return b, errValue
		}
	}
	return b, nil
}

// setDefaultBuckets parses the setting default-buckets. It stores all names in c.DefaultBuckets,
// and the buckets that have options in c.SpecialBuckets.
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
