package main

import (
	"archive/tar"
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

type buildInfo struct {
	version, commit string
	commitTime      time.Time
}

// build assembles an image with two layers: the files that seldom change, and the binary with its
// links.
func build(s spec, a buildInfo, arch, binary string) (v1.Image, error) {
	program, err := os.ReadFile(binary)
	if err != nil {
		return nil, err
	}
	files := slices.Concat(baseFiles(), []file{{path: "usr/", mode: 0o755}, {path: "usr/bin/", mode: 0o755}})
	if s.files != nil {
		more, err := s.files(arch)
		if err != nil {
			return nil, err
		}
		files = append(files, more...)
	}
	img := empty.Image
	for _, layer := range []struct {
		files []file
		links map[string]string
	}{{files, nil}, {[]file{{path: s.binary, mode: 0o755, data: program}}, s.links}} {
		text, err := layerOf(layer.files, layer.links, a.commitTime)
		if err != nil {
			return nil, err
		}
		open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(text)), nil }
		l, err := tarball.LayerFromOpener(open, tarball.WithCompressedCaching)
		if err != nil {
			return nil, err
		}
		history := v1.History{Created: v1.Time{Time: a.commitTime}, CreatedBy: "minikv/deploy/image"}
		if img, err = mutate.Append(img, mutate.Addendum{Layer: l, History: history}); err != nil {
			return nil, err
		}
	}
	c, err := img.ConfigFile()
	if err != nil {
		return nil, err
	}
	c = c.DeepCopy()
	c.OS = "linux"
	c.Architecture = arch
	c.Created = v1.Time{Time: a.commitTime}
	c.Config = s.config
	c.Config.Labels = map[string]string{
		"org.opencontainers.image.title":       "minikv",
		"org.opencontainers.image.description": "An S3-compatible object store in one binary",
		"org.opencontainers.image.licenses":    "Apache-2.0",
		"org.opencontainers.image.version":     a.version,
		"org.opencontainers.image.revision":    a.commit,
		"org.opencontainers.image.created":     a.commitTime.Format(time.RFC3339),
	}
	return mutate.ConfigFile(img, c)
}

// baseFiles returns the files and directories that the binary needs in an otherwise empty image. A
// new volume that is mounted at /data inherits the owner of that directory.
func baseFiles() []file {
	return []file{
		{path: "data/", mode: 0o1777, owner: user}, // also writable for other users (docker run --user)
		{path: "etc/", mode: 0o755},
		{path: "etc/passwd", mode: 0o644, data: fmt.Appendf(nil, "root:x:0:0:root:/:/sbin/nologin\nminikv:x:%d:%[1]d:minikv:/data:/sbin/nologin\n", user)},
		{path: "etc/group", mode: 0o644, data: fmt.Appendf(nil, "root:x:0:\nminikv:x:%d:\n", user)},
		{path: "etc/ssl/", mode: 0o755},
		{path: "etc/ssl/certs/", mode: 0o755},
		{path: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, data: rootCertificates()},
		{path: "tmp/", mode: 0o1777},
	}
}

// rootCertificates returns Mozilla's root certificates in PEM format. It omits roots that are
// trusted only with constraints, which a PEM bundle cannot express.
func rootCertificates() []byte {
	var b bytes.Buffer
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			_ = pem.Encode(&b, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}) // writing to a bytes.Buffer cannot fail
		}
	}
	return b.Bytes()
}

// layerOf returns a tar archive of files and symbolic links, all with the same modification time.
func layerOf(files []file, links map[string]string, modTime time.Time) ([]byte, error) {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, f := range files {
		h := &tar.Header{
			Name:     f.path,
			Mode:     f.mode,
			Uid:      f.owner,
			Gid:      f.owner,
			Size:     int64(len(f.data)),
			ModTime:  modTime,
			Typeflag: tar.TypeReg,
		}
		if strings.HasSuffix(f.path, "/") {
			h.Typeflag = tar.TypeDir
		}
		if err := w.WriteHeader(h); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.data); err != nil {
			return nil, err
		}
	}
	for _, from := range slices.Sorted(maps.Keys(links)) {
		h := &tar.Header{Name: path.Clean(from), Linkname: links[from], Mode: 0o777, ModTime: modTime, Typeflag: tar.TypeSymlink}
		if err := w.WriteHeader(h); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return b.Bytes(), err
}
