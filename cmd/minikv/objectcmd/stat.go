package objectcmd

import (
	"context"
	"strings"
	"time"

	"minikv/internal/client/s3client"
)

// Info describes an entry of a listing, or with Headers an object.
type Info struct {
	Bucket       string            `json:"bucket"`
	Key          string            `json:"key"`
	Size         int64             `json:"size"`
	Modified     time.Time         `json:"modified,omitzero"`
	ETag         string            `json:"etag,omitempty"`
	Version      string            `json:"version_id,omitempty"`
	Folder       bool              `json:"folder,omitempty"`
	DeleteMarker bool              `json:"delete_marker,omitempty"`
	Headers      map[string]string `json:"headers,omitempty"` // by name in lower case
}

// InfoOf describes an entry of a bucket's listing.
func InfoOf(bucket string, e s3client.Entry) *Info {
	return &Info{
		Bucket:       bucket,
		Key:          e.Key,
		Size:         e.Size,
		Modified:     e.Modified,
		ETag:         e.ETag,
		Version:      e.Version,
		Folder:       e.Prefix,
		DeleteMarker: e.Marker,
	}
}

const versionHeader = "X-Amz-Version-Id"

// Stat describes an object, with its content headers, metadata, encryption and locks.
func (s *Store) Stat(ctx context.Context, p Path) (*Info, error) {
	o, err := s.head(ctx, p)
	if err != nil {
		return nil, err
	}
	info := InfoOf(p.Bucket, o.Entry)
	info.Version, info.Headers = o.Header.Get(versionHeader), map[string]string{}
	for name, values := range o.Header {
		isID := name == "X-Amz-Request-Id" || name == "X-Amz-Id-2" || name == versionHeader
		isProperty := strings.HasPrefix(name, "X-Amz-") && !isID
		if isStored(name) || isProperty {
			info.Headers[strings.ToLower(name)] = strings.Join(values, ",")
		}
	}
	return info, nil
}
