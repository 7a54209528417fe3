package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/sync/errgroup"

	"minikv/internal/minio/minioadmin"
	"minikv/internal/throttle"
)

const (
	folderRounds     = 3
	folderBuckets    = 10
	folderUsers      = 20
	keysPerDirectory = 1000
)

// folderBench measures the migration of one MinIO deployment.
type folderBench struct {
	name          string
	objects, size int

	minikv spec
	source *store
}

// measureMinIOFolder compares the import from MinIO's data folder with that from the running
// server, and measures how soon the MinIO-compatible server answers on the folder.
func measureMinIOFolder(ctx context.Context, of spec, dir string, rounds int) error {
	peer := peers["minio"]
	if err := peer.locate(); err != nil {
		return err
	}
	printHeader(os.Stdout, fmt.Sprintf("Migration of %d buckets and %d users from %s", folderBuckets, folderUsers, peer.version(ctx)),
		"Objects", "Import from the server", "Import from the folder", "Its peak memory, MiB", "First GET on the folder")
	for _, b := range []folderBench{
		{name: "10,000 of 1 KiB", objects: 10_000, size: 1 << 10},
		{name: "100,000 of 1 KiB", objects: 100_000, size: 1 << 10},
		{name: "32 of 64 MiB", objects: 32, size: 64 << 20},
	} {
		b.minikv, b.source = of, &store{spec: peer, dir: filepath.Join(dir, "minio")}
		err := b.measure(ctx, rounds)
		b.source.stop(os.Kill)
		if err := cmp.Or(err, os.RemoveAll(b.source.dir)); err != nil {
			return fmt.Errorf("%s: %w", b.name, err)
		}
	}
	return nil
}

func (b *folderBench) path(name string) string { return filepath.Join(b.source.dir, name) }

func (b *folderBench) measure(ctx context.Context, rounds int) error {
	fromServer, fromFolder := make([]float64, rounds), make([]float64, rounds)
	memory, firstGET := make([]float64, rounds), make([]float64, rounds)
	for i := range rounds {
		err := b.source.start(ctx, 1)
		if err == nil && i == 0 {
			err = b.fill(ctx)
		}
		if err == nil {
			fromServer[i], _, err = b.importFrom(ctx, b.source.s3[0])
		}
		b.source.stop(syscall.SIGTERM)
		if err == nil {
			fromFolder[i], memory[i], err = b.importFrom(ctx, b.path("data"))
		}
		if err == nil {
			firstGET[i], err = b.startOnFolder(ctx)
		}
		if err != nil {
			return err
		}
	}
	printRow(os.Stdout, b.name, medianSeconds(fromServer), medianSeconds(fromFolder), formatNumber(slices.Max(memory)), medianSeconds(firstGET))
	return nil
}

func folderBucket(i int) string { return fmt.Sprint("bucket-", i) }
func folderKey(i int) string    { return fmt.Sprintf("%03d/%06d", i/keysPerDirectory, i) }

func clientOf(endpoint string) (*minio.Client, error) {
	return minio.New(strings.TrimPrefix(endpoint, "http://"), &minio.Options{
		Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: "us-east-1", MaxRetries: 1,
	})
}

// fill puts all objects into one bucket, which is the worst case for memory.
func (b *folderBench) fill(ctx context.Context) error {
	client, err := clientOf(b.source.s3[0])
	for i := 1; i < folderBuckets && err == nil; i++ { // store.start has created one bucket.
		err = client.MakeBucket(ctx, folderBucket(i), minio.MakeBucketOptions{})
	}
	admin := minioadmin.Client{URL: b.source.s3[0], AccessKey: accessKey, SecretKey: secretKey, HTTP: http.DefaultClient}
	for i := 0; i < folderUsers && err == nil; i++ {
		name := fmt.Sprint("user-", i)
		add := minioadmin.Call{Method: http.MethodPut, Path: "add-user", Query: url.Values{"accessKey": {name}},
			Body: minioadmin.User{SecretKey: randomHex(16), Status: "enabled"}, Sealed: true}
		attach := minioadmin.Call{Method: http.MethodPut, Path: "set-user-or-group-policy",
			Query: url.Values{"policyName": {"readwrite"}, "userOrGroup": {name}, "isGroup": {"false"}}}
		err = cmp.Or(admin.Do(ctx, add, nil), admin.Do(ctx, attach, nil))
	}
	content := make([]byte, b.size)
	_, _ = rand.Read(content) // never fails
	puts, ctx := errgroup.WithContext(ctx)
	puts.SetLimit(16)
	for i := 0; i < b.objects && err == nil && ctx.Err() == nil; i++ {
		puts.Go(func() error {
			_, err := client.PutObject(ctx, folderBucket(1), folderKey(i), bytes.NewReader(content), int64(b.size), minio.PutObjectOptions{DisableContentSha256: true})
			return err
		})
	}
	return cmp.Or(puts.Wait(), err)
}

// importFrom imports into a new store, and returns the time and the peak memory of the command.
func (b *folderBench) importFrom(ctx context.Context, from string) (seconds, peakMiB float64, err error) {
	target := &store{spec: b.minikv, dir: b.path("target")}
	target.prefixes = 1000 // The object that start writes must not have the key of one at the source.
	defer func() { target.stop(os.Kill); err = cmp.Or(err, os.RemoveAll(target.dir)) }()
	if err := target.start(ctx, 1); err != nil {
		return 0, 0, err
	}
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, target.bin, "import", "--users", "--from", from, "--endpoint", target.s3[0])
	cmd.Stdout, cmd.Stderr, cmd.Env = &out, &out, []string{
		"HOME=" + target.dir, "MINIKV_ACCESS_KEY=" + accessKey, "MINIKV_SECRET_KEY=" + secretKey, "AWS_ACCESS_KEY_ID=" + accessKey,
		"AWS_SECRET_ACCESS_KEY=" + secretKey, "MINIO_ROOT_USER=" + accessKey, "MINIO_ROOT_PASSWORD=" + secretKey,
	}
	syscall.Sync()
	begin := time.Now()
	if err := cmd.Start(); err != nil {
		return 0, 0, err
	}
	// The peak that wait4 reports would include the memory of this process.
	running, finished := context.WithCancel(context.Background())
	go func() { defer finished(); err = cmd.Wait() }()
	for throttle.Sleep(running, 20*time.Millisecond) == nil {
		now, _ := privateMiB(cmd.Process.Pid) // The process may just have ended.
		peakMiB = max(peakMiB, now)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("minikv import --from %s: %w: %s", from, err, &out)
	}
	return time.Since(begin).Seconds(), peakMiB, nil
}

// startOnFolder returns the time from the first start on the folder until an object's first byte.
func (b *folderBench) startOnFolder(ctx context.Context) (seconds float64, err error) {
	image, address := &store{spec: b.minikv, dir: b.path("image")}, freeAddr()
	image.bin = filepath.Join(image.dir, "minio")
	defer func() {
		image.stop(os.Kill)
		err = cmp.Or(err, os.RemoveAll(image.dir), os.RemoveAll(b.path("data/.minikv")))
	}()
	client, err := clientOf(address)
	if err := cmp.Or(err, os.Mkdir(image.dir, 0o700), os.Symlink(b.minikv.bin, image.bin)); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, readyWithin)
	defer cancel()
	syscall.Sync()
	begin := time.Now()
	env := []string{"MINIO_ROOT_USER=" + accessKey, "MINIO_ROOT_PASSWORD=" + secretKey, "MINIKV_REST=" + freeAddr()}
	if err := image.spawn(env, "server", "--address", address, b.path("data")); err != nil {
		return 0, err
	}
	err = retry(ctx, func() error {
		body, err := client.GetObject(ctx, folderBucket(1), folderKey(b.objects-1), minio.GetObjectOptions{})
		if err != nil {
			return err
		}
		defer body.Close()
		_, err = io.CopyN(io.Discard, body, 1)
		return err
	})
	return time.Since(begin).Seconds(), err
}
