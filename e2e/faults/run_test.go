//go:build e2e

package faults

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

const (
	faultResponseMax = time.Minute // a client that retries must succeed within this time
	// faultAttemptTimeout is the timeout of the first two attempts. The next two get twice as long,
	// and later ones four times as long.
	faultAttemptTimeout = 4 * time.Second
	faultPause          = 50 * time.Millisecond
	faultAvoid          = 10 * time.Second // how long clients avoid a gateway that did not respond
)

// content describes the data of an object, which is generated from a seed. The zero value means
// that the object does not exist.
type content struct {
	seed uint64
	size int
}

func (c content) bytes() []byte { return harness.Noise(c.seed, c.size) }

// faultRun is the state of a running script: its cluster, its clients, and the expected contents of
// its bucket.
type faultRun struct {
	t       *testing.T
	f       *harness.Fleet
	bucket  string
	clients map[*harness.Node]*s3.Client
	// gates lists the gateways. Background loads use this copy, because nodes may join the fleet while
	// they run.
	gates  []*harness.Node
	stalls *harness.Stalls
	random *rand.Rand

	mu  sync.Mutex // guards the fields below, because loads run concurrently with steps
	seq uint64
	// objects lists the possible contents of each key. There are several only after a write that got
	// no response.
	objects      map[string][]content
	strays       map[string][]stray // the writes without a response that may still take effect
	loadKeys     map[string]bool    // the keys that are reserved for clients of a load
	turn         int                // the round-robin position in gates
	unresponsive map[*s3.Client]time.Time

	puts         map[string]*halfPut
	uploads      map[string]*openUpload
	stutters     sync.WaitGroup
	stopStutters context.CancelFunc // ends all stutter steps
	load         *faultLoad
	lastTarget   *harness.Node // the node of the last clock or disk step, called "it" in scripts
	blobs        uint64        // the count of the last blobs step
	baselineP99  time.Duration // the 99th percentile latency of the last load that had no limit
}

func newFaultRun(t *testing.T, p harness.Plan) *faultRun {
	r := &faultRun{
		t: t, clients: map[*harness.Node]*s3.Client{}, objects: map[string][]content{}, puts: map[string]*halfPut{},
		uploads:      map[string]*openUpload{},
		unresponsive: map[*s3.Client]time.Time{},
		strays:       map[string][]stray{},
		loadKeys:     map[string]bool{},
	}
	r.random = testenv.Rand(t)
	r.stalls = harness.WatchStalls(t)
	p.Args = slices.Concat(softDeleteArgs, faultArgs, p.Args)
	r.f = harness.StartFleet(t, p)
	r.gates = r.f.Gateways()
	for _, g := range r.gates {
		r.clients[g] = g.AWS()
	}
	r.bucket = r.f.Gateways()[0].Bucket(t)
	t.Cleanup(func() {
		r.endStutters()
		if r.load != nil {
			r.load.cancel()
			r.load.wg.Wait()
		}
	})
	return r
}

// faultArgs shortens the intervals of garbage collection, epochs and the deletion queue, so that
// they all run during a script.
var faultArgs = []string{"--queue.delay", "3s", "--collect.interval", "1s", "--epoch.interval", "5s"}

// softDeleteArgs shortens the soft delete period, so that deleted objects reach the deletion queue
// during a script.
var softDeleteArgs = []string{"--soft-delete.period", "2s"}

// next returns the client of the next gateway in round-robin order. Like a load balancer, it skips
// gateways that have recently failed to respond.
func (r *faultRun) next() *s3.Client {
	r.mu.Lock()
	defer r.mu.Unlock()
	var c *s3.Client
	for range r.gates {
		r.turn++
		if c = r.clients[r.gates[r.turn%len(r.gates)]]; time.Since(r.unresponsive[c]) > faultAvoid {
			break
		}
	}
	return c
}

// recordResponse records whether a gateway responded. One that rejects signatures because of its
// clock counts as unresponsive.
func (r *faultRun) recordResponse(c *s3.Client, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.unresponsive, c)
	if st, code := harness.Status(err); err != nil && (st == 0 || code == codeSkewed) {
		r.unresponsive[c] = time.Now()
	}
}

// retry repeats an operation until it succeeds or gets a 4xx error other than RequestTimeTooSkewed.
// It uses the gateway at, or one gateway after another if at is nil.
func (r *faultRun) retry(ctx context.Context, at *harness.Node, do func(context.Context, *s3.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, faultResponseMax)
	defer cancel()
	for n := 0; ; n++ {
		c := r.clients[at]
		if at == nil {
			c = r.next()
		}
		attempt, done := context.WithTimeout(ctx, faultAttemptTimeout<<min(n/2, 2))
		err := do(attempt, c)
		done()
		r.recordResponse(c, err)
		if st, code := harness.Status(err); err == nil || st >= 400 && st < 500 && code != codeSkewed {
			return err
		}
		select {
		case <-time.After(faultPause):
		case <-ctx.Done():
			return fmt.Errorf("not answered within %v, %d attempts: %w", faultResponseMax, n+1, err)
		}
	}
}

func (r *faultRun) put(ctx context.Context, c *s3.Client, key string, v content) error {
	return harness.PutKey(ctx, c, r.bucket, key, v.bytes())
}

func (r *faultRun) newContent() content {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seq++
	size := r.random.IntN(100_000)
	switch r.random.IntN(12) {
	case 0:
		size = 4<<20 + r.random.IntN(3<<20) // more than one blob
	case 1:
		size = 0
	case 2, 3, 4:
		size = r.random.IntN(4 << 10) // inline or staged
	}
	return content{r.seq, size}
}

func durationBelow(random *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(random.Int64N(int64(limit)))
}

func (r *faultRun) newKey() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seq++
	return fmt.Sprintf("k%06d", r.seq)
}

// mayContain adds v to the possible contents of key. It is called before a write whose outcome may
// remain unknown.
func (r *faultRun) mayContain(key string, v content) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.objects[key]) == 0 {
		r.objects[key] = []content{{}}
	}
	r.objects[key] = append(r.objects[key], v)
}

// setContent records that key is known to have the content v.
func (r *faultRun) setContent(key string, v content) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.objects[key] = []content{v}
}

func (r *faultRun) keys() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var keys []string
	for k := range r.objects {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

func (r *faultRun) possible(key string) []content {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.objects[key])
}

// store puts an object, and retries until the put is acknowledged.
func (r *faultRun) store(ctx context.Context, key string, v content) error {
	r.mayContain(key, v)
	err := r.retry(ctx, nil, func(ctx context.Context, c *s3.Client) error {
		return r.recordStray(key, v, r.put(ctx, c, key, v))
	})
	if err != nil {
		return fmt.Errorf("put %s: %w", key, err)
	}
	r.setContent(key, v)
	return nil
}

func (r *faultRun) remove(ctx context.Context, key string) error {
	r.mayContain(key, content{})
	err := r.retry(ctx, nil, func(ctx context.Context, c *s3.Client) error {
		_, err := c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &r.bucket, Key: &key})
		return r.recordStray(key, content{}, err)
	})
	if err != nil {
		return fmt.Errorf("delete %s: %w", key, err)
	}
	r.setContent(key, content{})
	return nil
}

// read gets an object and records which of its possible contents it has. It returns an error if the
// object has none of them.
func (r *faultRun) read(ctx context.Context, at *harness.Node, key string) error {
	var body []byte
	absent := false
	err := r.retry(ctx, at, func(ctx context.Context, c *s3.Client) error {
		out, err := c.GetObject(ctx, &s3.GetObjectInput{Bucket: &r.bucket, Key: &key})
		if st, code := harness.Status(err); st == 404 && code == "NoSuchKey" {
			absent = true
			return nil
		}
		if err != nil {
			return err
		}
		defer func() { _ = out.Body.Close() }()
		absent = false
		body, err = io.ReadAll(out.Body)
		return err
	})
	if err != nil {
		return fmt.Errorf("get %s: %w", key, err)
	}
	for _, v := range append(r.possible(key), r.strayContents(key)...) {
		if absent && v == (content{}) || !absent && v != (content{}) && bytes.Equal(body, v.bytes()) {
			r.setContent(key, v)
			return nil
		}
	}
	return fmt.Errorf("get %s: absent: %v, %d bytes; possible: %v", key, absent, len(body), r.possible(key))
}

// check reads all objects and compares a listing with them. After a failure it tries up to three
// more times, if a write without a response may have taken effect during the check.
func (r *faultRun) check(at *harness.Node) error {
	err := r.checkOnce(at)
	for range 3 {
		if err == nil || !r.hasStrays() {
			break
		}
		r.t.Logf("    again: %v", err)
		err = r.checkOnce(at)
	}
	return err
}

func (r *faultRun) checkOnce(at *harness.Node) error {
	var want []string
	for _, key := range r.keys() {
		if err := r.read(r.t.Context(), at, key); err != nil {
			return err
		}
		if r.possible(key)[0] != (content{}) {
			want = append(want, key)
		}
	}
	var got []string
	err := r.retry(r.t.Context(), at, func(ctx context.Context, c *s3.Client) error {
		got = nil
		for p := s3.NewListObjectsV2Paginator(c, &s3.ListObjectsV2Input{Bucket: &r.bucket, MaxKeys: aws.Int32(100)}); p.HasMorePages(); {
			page, err := p.NextPage(ctx)
			if err != nil {
				return err
			}
			for _, o := range page.Contents {
				got = append(got, *o.Key)
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("list: %w", err)
	}
	if !slices.Equal(want, got) {
		return fmt.Errorf("the listing is %v, the objects are %v", got, want)
	}
	return nil
}
