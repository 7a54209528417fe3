package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"minikv/internal/ops"
)

const (
	lateKeys = 1000
	// stuckBytes is the size of an object that does not reach the standby in time, at promotionRate.
	stuckBytes    = 256 << 20
	promotionRate = "1MiB"
)

// measurePromotions prints how long minikv replicate promote takes for buckets with
// the given numbers of objects, of which lateKeys must go back.
func measurePromotions(ctx context.Context, of spec, dir, counts string) error {
	printHeader(os.Stdout, "Consistent promotion", "Objects", "Keys that go back", "Dry run", "Whole command")
	for text := range strings.SplitSeq(counts, ",") {
		count, err := strconv.Atoi(text)
		if err != nil || count < 2*lateKeys {
			return fmt.Errorf("-promotion: %q is not allowed; allowed: numbers from %d", text, 2*lateKeys)
		}
		if err := measurePromotion(ctx, of, filepath.Join(dir, "promotion-"+text), count); err != nil {
			return err
		}
	}
	return nil
}

func measurePromotion(ctx context.Context, of spec, dir string, count int) error {
	defer func() { _ = os.RemoveAll(dir) }()
	of.flags = append([]string{"--reach.allow", "127.0.0.1/32"}, of.flags...)
	primary, standby := &store{spec: of, dir: filepath.Join(dir, "primary")}, &store{spec: of, dir: filepath.Join(dir, "standby")}
	for _, s := range []*store{primary, standby} {
		defer s.stop(os.Kill)
		if err := s.start(ctx, 1); err != nil {
			return err
		}
	}
	if err := tearStandby(ctx, primary, standby, count); err != nil {
		return err
	}
	primary.stop(os.Kill)

	began := time.Now()
	if err := standby.command(ctx, "replicate", "promote", promotedBucket, "--dry-run"); err != nil {
		return err
	}
	dryRun, began := time.Since(began), time.Now()
	out, err := standby.output(ctx, "replicate", "promote", promotedBucket, "--yes", "--json")
	if err != nil {
		return err
	}
	if err := standby.putData(ctx, promotedBucket+"/after", 1); err != nil {
		return err
	}
	whole := time.Since(began)
	var a ops.PromoteConsistentAnswer
	if err := json.Unmarshal(out[bytes.LastIndexByte(bytes.TrimSpace(out), '\n')+1:], &a); err != nil {
		return err
	}
	printRow(os.Stdout, formatNumber(float64(count)), formatNumber(float64(a.Buckets[0].Reverted)),
		fmt.Sprint(dryRun.Milliseconds(), " ms"), fmt.Sprint(whole.Milliseconds(), " ms"))
	return nil
}

const promotedBucket = "promoted"

// tearStandby gives the standby count objects, and then overwrites of lateKeys of them that
// overtake a large object.
func tearStandby(ctx context.Context, primary, standby *store, count int) error {
	keys := []string{"--remote-access-key", accessKey, "--remote-secret-key", secretKey}
	if err := standby.command(ctx, append([]string{"replicate", "standby", promotedBucket, primary.s3[0] + "/minikv"}, keys...)...); err != nil {
		return err
	}
	pair := []string{"replicate", "primary", "minikv", standby.s3[0] + "/" + promotedBucket, "--enable-versioning"}
	if err := primary.command(ctx, append(pair, keys...)...); err != nil {
		return err
	}
	for first := 0; first < count; first += batchSize {
		if err := primary.putKeys(ctx, first, min(batchSize, count-first), 1); err != nil {
			return err
		}
	}
	if err := primary.command(ctx, "replicate", "wait", "minikv"); err != nil {
		return err
	}
	remote, err := primary.replication(ctx)
	if err != nil {
		return err
	}
	if err := primary.command(ctx, "remote", "set", "minikv", remote.Remote, "--bandwidth", promotionRate); err != nil {
		return err
	}
	if err := primary.putData(ctx, "minikv/stuck", stuckBytes); err != nil {
		return err
	}
	if err := primary.putKeys(ctx, 0, lateKeys+lateKeys/50, count/(2*lateKeys)); err != nil { // Some wait behind that object.
		return err
	}
	return retry(ctx, func() error {
		now, err := primary.replication(ctx)
		if err == nil && now.SentObjects < remote.SentObjects+lateKeys {
			err = errors.New("the late keys have not arrived")
		}
		return err
	})
}

func (s *store) replication(ctx context.Context) (ops.Replication, error) {
	text, err := get(ctx, s.rest[0], "/admin/v1/"+ops.ReplicateStatus.Name)
	var a ops.ReplicationAnswer
	if err == nil {
		err = json.Unmarshal(text, &a)
	}
	if err != nil {
		return ops.Replication{}, err
	}
	return a.Replications[0], nil
}

// putKeys writes small objects with numbered keys, in batches.
func (s *store) putKeys(ctx context.Context, first, count, step int) error {
	var puts []map[string]string
	for i := range count {
		puts = append(puts, map[string]string{"op": "put", "key": fmt.Sprintf("key%09d", first+i*step), "value": randomHex(50)})
	}
	for batch := range slices.Chunk(puts, batchSize) {
		body, err := json.Marshal(batch)
		if err != nil {
			return err
		}
		q := signedRequest{method: http.MethodPost, url: s.rest[0] + "/batch", body: bytes.NewReader(body), length: len(body)}
		if err := sendSigned(ctx, http.DefaultClient, q, io.Discard); err != nil {
			return err
		}
	}
	return nil
}

// putData writes an object to target, which is BUCKET/KEY.
func (s *store) putData(ctx context.Context, target string, size int) error {
	q := signedRequest{method: http.MethodPut, url: s.s3[0] + "/" + target, body: bytes.NewReader(make([]byte, size)), length: size}
	return sendSigned(ctx, http.DefaultClient, q, io.Discard)
}
