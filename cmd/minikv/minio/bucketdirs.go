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

	"minikv/internal/node/datadir"
	"minikv/internal/object"
	"minikv/internal/s3client"
	"minikv/internal/vfs"
)

// MinIO keeps each bucket as a folder, so people make buckets with mkdir, before the start or while
// it runs. An empty folder beside the files of minikv is such a wish. It is removed once there is a
// bucket, or a later start would bring back a bucket that was deleted.

// minioSystemDir is in every data folder of MinIO.
const minioSystemDir = ".minio.sys"

const bucketDirPollInterval = time.Second

// claim makes the data folder ready, and gives the buckets that its folders ask for.
func (p *plan) claim() ([]string, error) {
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
	if exists(filepath.Join(p.data, minioSystemDir)) {
		return nil, errMinIOData(p.data)
	}
	buckets, others := emptyDirs(p.data)
	if exists(filepath.Join(p.data, "minikv.json")) || len(entries) == 0 {
		return buckets, nil
	}
	for _, name := range others {
		p.note("the directory %s cannot become a bucket: bucket names have 3 to 63 lower-case letters, digits, hyphens and periods", name)
	}
	allowed := slices.Concat(buckets, others)
	for _, e := range entries { // as .gitkeep, .snapshot
		if strings.HasPrefix(e.Name(), ".") {
			allowed = append(allowed, e.Name())
		}
	}
	return buckets, datadir.Claim(vfs.OS(), p.data, allowed)
}

func errMinIOData(path string) error {
	return fmt.Errorf("%s holds the data of a MinIO server, which minikv cannot read. Nothing was changed. Run the old server next to "+
		"this one, give this one an empty directory, and migrate with: minikv import --from http://OLD-SERVER:9000 (docs/guides/migrate-from-minio.md)", path)
}

// emptyDirs are the empty folders that no part of minikv has made, and those of them that no bucket
// can have the name of.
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
		if _, err := object.ParseBucket(e.Name()); err != nil {
			others = append(others, e.Name())
		} else {
			buckets = append(buckets, e.Name())
		}
	}
	return buckets, others
}

// watchBucketDirs makes buckets of folders, those that come later, too, until the context ends.
func (p *plan) watchBucketDirs(ctx context.Context) {
	if p.disks != nil || datadir.OneOfSeveral(vfs.OS(), p.data) { // any of which may hang or be unmounted
		return
	}
	done := map[string]bool{} // folders that can't be removed, as mounted ones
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

// makeBucket asks the server of this process, as anybody would. It says whether there is the
// bucket.
func (p *plan) makeBucket(ctx context.Context, name string) bool {
	root := s3client.Static(p.settings["MINIKV_ROOT_USER"], p.settings["MINIKV_ROOT_PASSWORD"], "")
	client := s3client.New(s3client.Config{URL: p.localURL(""), Credentials: root, HTTP: p.client().Do})
	a, err := client.Send(ctx, s3client.Request{Method: http.MethodPut, Bucket: name})
	if err != nil {
		return s3client.Status(err) == http.StatusConflict
	}
	return a.Body.Close() == nil
}

// localURL is a URL of the server of this process.
func (p *plan) localURL(path string) string {
	host, port, _ := net.SplitHostPort(p.settings["MINIKV_S3"]) // newPlan has checked it
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	return p.scheme() + "://" + net.JoinHostPort(host, port) + path
}

// client is for this process only: the certificate is that of names outside, and
// nothing secret is sent.
func (p *plan) client() *http.Client {
	return &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
}
