package minio

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"minikv/internal/httpclient"
	"minikv/internal/node/datadir"
	"minikv/internal/object"
	"minikv/internal/pace"
	"minikv/internal/s3client"
	"minikv/internal/vfs"
)

// MinIO stores each bucket as a directory, so its users create buckets with mkdir, before or after
// the server starts. This file treats an empty directory in the data directory as a request for
// such a bucket. The directory is removed once the bucket exists, because a later start would
// otherwise recreate a deleted bucket.

const bucketDirPollInterval = time.Second

// claim prepares the data directory for minikv, and returns the names of the buckets that its empty
// subdirectories request. It returns an error if the directory holds unrelated files.
func (p *plan) claim() ([]string, error) {
	if p.takeover != nil {
		p.knownDirs = map[string]bool{}
		for _, name := range p.newBucketDirs() {
			p.knownDirs[name] = true
		}
		return nil, p.takeover.claim()
	}
	if p.disks != nil {
		return nil, p.claimDisks()
	}
	entries, err := os.ReadDir(p.data)
	if os.IsNotExist(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%w: uid %d needs read and write permission on the directory", err, os.Getuid())
	}
	buckets, others := emptyDirs(p.data)
	if isStore(p.data) || len(entries) == 0 {
		return buckets, nil
	}
	for _, name := range others {
		p.note("the directory %s cannot become a bucket: bucket names have 3 to 63 lower-case letters, digits, hyphens and periods", name)
	}
	allowed := slices.Concat(buckets, others)
	for _, e := range entries { // Allow hidden entries, such as .gitkeep and .snapshot.
		if strings.HasPrefix(e.Name(), ".") {
			allowed = append(allowed, e.Name())
		}
	}
	return buckets, datadir.Claim(vfs.OS(), p.data, allowed)
}

// emptyDirs returns the empty subdirectories of data that are not hidden and do not belong to
// minikv. Those with valid bucket names are in buckets, and the rest in others.
func emptyDirs(data string) (buckets, others []string) {
	entries, err := os.ReadDir(data)
	if err != nil {
		return nil, nil
	}
	for _, e := range entries {
		if !e.IsDir() || datadir.Own(e.Name()) || strings.HasPrefix(e.Name(), ".") {
			continue
		}
		if within, err := os.ReadDir(filepath.Join(data, e.Name())); err != nil || len(within) > 0 {
			continue
		}
		if _, err := object.ParseBucket(e.Name()); err == nil {
			buckets = append(buckets, e.Name())
		} else if !vfs.IsPlatformFile(e.Name()) {
			others = append(others, e.Name())
		}
	}
	return buckets, others
}

// newBucketDirs returns the directories on MinIO's only drive that are not in p.knownDirs. Those
// that were there at the start may belong to buckets that clients have deleted.
func (p *plan) newBucketDirs() (names []string) {
	if len(p.takeover.drives) != 1 {
		return nil
	}
	entries, _ := os.ReadDir(p.takeover.drives[0]) // The user may have removed the drive.
	for _, e := range entries {
		if _, err := object.ParseBucket(e.Name()); err == nil && e.IsDir() && !p.knownDirs[e.Name()] {
			names = append(names, e.Name())
		}
	}
	return names
}

// watchMinIODrive is like watchBucketDirs, but leaves the directories in place. It ignores those
// that MinIO has created or filled.
func (p *plan) watchMinIODrive(ctx context.Context) {
	for pace.Sleep(ctx, bucketDirPollInterval) == nil {
		for _, name := range p.newBucketDirs() {
			drive := p.takeover.drives[0]
			within, err := os.ReadDir(filepath.Join(drive, name))
			ofMinIO := err != nil || len(within) > 0 || exists(filepath.Join(drive, minioSystemDir, "buckets", name))
			p.knownDirs[name] = ofMinIO || p.makeBucket(ctx, name)
		}
	}
}

// watchBucketDirs polls the data directory until ctx is done, and turns each empty subdirectory
// into a bucket.
func (p *plan) watchBucketDirs(ctx context.Context) {
	if p.takeover != nil {
		p.watchMinIODrive(ctx)
		return
	}
	// Do not poll a store with several disks, because any of them may hang or be unmounted.
	if p.disks != nil || datadir.OneOfSeveral(vfs.OS(), p.data) {
		return
	}
	// done is true for a directory that has its bucket but cannot be removed, such as a mount point.
	done := map[string]bool{}
	t := time.NewTicker(bucketDirPollInterval)
	defer t.Stop()
	for {
		buckets, _ := emptyDirs(p.data)
		for _, name := range buckets {
			if !done[name] && p.makeBucket(ctx, name) {
				done[name] = os.Remove(filepath.Join(p.data, name)) != nil
			}
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
	}
}

// makeBucket creates a bucket with an ordinary S3 request to this process's server. It reports
// whether the bucket exists afterwards.
func (p *plan) makeBucket(ctx context.Context, name string) bool {
	keys := datadir.Credentials{AccessKey: p.settings[rootUser], SecretKey: p.settings[rootPassword]}
	if keys.AccessKey == "" {
		keys, _ = datadir.StoredCredentials(p.data) // After an error, the request fails and is repeated.
	}
	root := s3client.Static(keys.AccessKey, keys.SecretKey, "")
	client := s3client.New(s3client.Config{URL: p.localURL(""), Credentials: root, HTTP: p.client().Do})
	a, err := client.Send(ctx, s3client.Request{Method: http.MethodPut, Bucket: name})
	if err != nil {
		return s3client.Status(err) == http.StatusConflict
	}
	return a.Body.Close() == nil
}

// localURL returns the URL of a path on the S3 port of this process's server.
func (p *plan) localURL(path string) string {
	host, port, _ := net.SplitHostPort(p.settings["MINIKV_S3"]) // newPlan has validated the address.
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return p.scheme() + "://" + net.JoinHostPort(host, port) + path
}

// client returns an HTTP client for requests to this process's own server. It does not verify the
// certificate, which is issued for external names. That is safe because the requests contain no
// secrets.
func (p *plan) client() *http.Client {
	return httpclient.New(httpclient.Options{TLS: &tls.Config{InsecureSkipVerify: true}, NoKeepAlive: true, Timeout: 30 * time.Second})
}
