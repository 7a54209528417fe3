// Package icebergapi implements Apache Iceberg's REST catalog on the S3 port. Its only state is
// ordinary objects, which package internal/iceberg describes. [Protocol] connects it to the port.
// Start reading at call.Handle, then at the table in routes.go and at call.commit.
//
// Invariants:
//
//	C1 Every object is read, listed, written and deleted with the caller's own permissions.
//	C2 A change is one conditional batch, so it is atomic and linearizable (I2, I5).
//	C3 A batch with an unknown outcome is neither repeated nor reported as a conflict, after which
//	   clients would delete files that the table may use.
//	C4 Files are deleted only in a directory that was made for their table, and that no other uses.
//
// Source: https://github.com/apache/iceberg/blob/main/open-api/rest-catalog-open-api.yaml
package icebergapi

import (
	"net/http"
	"strings"

	"minikv/gateway/s3"
	"minikv/gateway/server/s3port"
	"minikv/internal/memlimit"
	"minikv/internal/object"
)

const (
	basePath = "/_iceberg/v1/"

	// A request's body and the metadata of all its tables are in memory, with their decoded forms.
	// A memory limit reduces both sizes.
	bodyBytesMax     = 4 << 20
	metadataBytesMax = 32 << 20
)

// Config holds the settings of the catalog.
type Config struct {
	PlaintextSecrets bool   // accept secrets and bearer tokens without TLS from other machines
	RESTBucket       string // the bucket of the REST API
}

// catalog holds what all requests share.
type catalog struct {
	Config
	bodyMax, metadataMax int64
	turns                turns
}

// Protocol returns the catalog's entry in the S3 port's table of protocols.
func Protocol(cfg Config) s3port.Protocol {
	s := &catalog{Config: cfg, bodyMax: memlimit.Cap(bodyBytesMax, 256), metadataMax: memlimit.Cap(metadataBytesMax, 64)}
	return s3port.Protocol{Matches: s.matches, New: func() s3port.Handler { return &call{catalog: s} }}
}

func (s *catalog) matches(p *s3port.Port, r *http.Request) bool {
	if !strings.HasPrefix(r.URL.Path, basePath) {
		return false
	}
	target, err := p.Target(r)
	if err != nil || target.VirtualHost {
		return false
	}
	for _, name := range bucketsInHost(target, r) {
		// Servers often have the name of the REST API's bucket, which always exists.
		if _, err := object.ParseBucket(object.BucketOf(name)); err != nil || name == s.RESTBucket {
			continue
		}
		if _, err := p.Objects.Ruled(r.Context(), name); err == nil {
			return false
		}
	}
	return true
}

// bucketsInHost returns the names that S3 takes for the bucket if such a bucket exists, although
// the host is below no configured domain.
func bucketsInHost(target s3.Target, r *http.Request) []string {
	if target.LocalName != "" {
		first, _, _ := strings.Cut(target.LocalName, ".")
		return []string{target.LocalName, first}
	}
	if r.Method != http.MethodPost && r.Header.Get("Authorization") == "" {
		return []string{target.OtherHost}
	}
	return nil
}
