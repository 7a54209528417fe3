// Package doctor runs black-box checks of an S3 server's guarantees for minikv doctor.
//
// Begin reading at [CAS], which checks that conditional writes (compare-and-swap) are atomic. It
// takes a [Config] and returns a [Report].
package doctor

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"minikv/internal/throttle"
)

// Config configures a check.
type Config struct {
	Endpoints            []string // URLs of one store; the writers are spread over them
	AccessKey, SecretKey string
	Region               string
	Bucket               string // if empty, a temporary bucket is used
	Writers              int
	Generations          int           // maximum number of generations (rounds of writes)
	Duration             time.Duration // maximum run time; 0 means no limit
	Timeout              time.Duration // timeout of one request
	TLS                  *tls.Config
	Progress             func(Report) // if not nil, called after each generation
}

// Report is the result of a check. Only Violations indicate a faulty server. Refused writes and
// writes with an unknown outcome are normal.
type Report struct {
	Generations int      `json:"generations"`
	Writers     int      `json:"writers"`
	Succeeded   int      `json:"succeeded"` // writes that were acknowledged
	Refused     int      `json:"refused"`   // writes rejected because of their condition
	Unknown     int      `json:"unknown"`   // writes with an unknown outcome
	Seconds     float64  `json:"seconds"`
	Verdict     Verdict  `json:"verdict"`
	Error       string   `json:"error,omitempty"` // why the verdict is not Sound
	Violations  []string `json:"violations"`
}

// Verdict is the overall outcome of a check.
type Verdict string

// The verdicts. Sound means that the check passed, which requires at least one completed generation
// and one acknowledged write, in addition to the absence of violations.
const (
	Sound      Verdict = "sound"
	Broken     Verdict = "broken"
	Ignored    Verdict = "ignored"
	NotChecked Verdict = "not checked"
)

// Errors returned by CAS.
var (
	// ErrIgnored means that the server accepts writes whose condition is false.
	ErrIgnored = errors.New("the server ignores conditions on PUT: it does not support compare-and-swap")
	// ErrBroken means that the server evaluates conditions, but violates compare-and-swap under
	// concurrent writes.
	ErrBroken = errors.New("compare-and-swap is broken on this server")
	// ErrUnavailable means that the check could not be completed.
	ErrUnavailable = errors.New("the check could not be completed")
)

// Limits of a check.
const (
	violationsMax = 20 // the check stops after this many violations
	stalledMax    = 50 // consecutive rounds in which the key does not change
	// readsMax limits the attempts to read or delete the test key.
	readsMax    = 100
	createEvery = 10 // every Nth generation begins with the key deleted
)

// CAS checks that compare-and-swap is atomic. In each generation, all writers concurrently try to
// replace the same version of one key. Exactly one may succeed, and a read must then return its
// value. CAS first verifies that all endpoints are S3 servers of the same writable store. The
// Report is valid even if CAS returns an error.
func CAS(ctx context.Context, cfg Config) (Report, error) {
	c := &cas{
		cfg:        cfg,
		report:     Report{Writers: cfg.Writers, Violations: []string{}},
		key:        "minikv-doctor-" + randomHex(),
		unresolved: map[string]string{},
	}
	t := transport(cfg.TLS, cfg.Writers)
	defer t.CloseIdleConnections()
	began := time.Now()
	err := c.check(ctx, t)
	c.report.Seconds = time.Since(began).Seconds()
	c.conclude(err)
	return c.report, err
}

func (c *cas) check(ctx context.Context, t http.RoundTripper) error {
	if c.ownsBucket = c.cfg.Bucket == ""; c.ownsBucket {
		c.cfg.Bucket = "minikv-doctor-" + randomHex()
	}
	for _, e := range c.cfg.Endpoints {
		s, err := newServer(e, c.cfg, t)
		if err != nil {
			return err
		}
		c.servers = append(c.servers, s)
	}
	if len(c.servers) == 0 {
		return errors.New("endpoint: not set")
	}
	for _, s := range c.servers {
		if err := c.checkIsS3(ctx, s); err != nil {
			return err
		}
	}
	if c.ownsBucket {
		if a := c.servers[0].do(ctx, http.MethodPut, "", nil); !a.ok() {
			return fmt.Errorf("%w: cannot create the bucket %s: %s", ErrUnavailable, c.cfg.Bucket, a)
		}
	}
	defer c.clean(c.ownsBucket)
	if err := c.run(ctx); err != nil {
		return err
	}
	switch {
	case len(c.report.Violations) > 0:
		return ErrBroken
	case c.report.Generations == 0 || c.report.Succeeded == 0:
		return fmt.Errorf("%w: %d generations finished in time, and %d writes succeeded", ErrUnavailable, c.report.Generations, c.report.Succeeded)
	}
	return nil
}

// conclude writes the verdict into the report.
func (c *cas) conclude(err error) {
	switch {
	case err == nil:
		c.report.Verdict = Sound
		return
	case errors.Is(err, ErrIgnored):
		c.report.Verdict = Ignored
	case errors.Is(err, ErrBroken) || len(c.report.Violations) > 0:
		c.report.Verdict = Broken
	default:
		c.report.Verdict = NotChecked
	}
	c.report.Error = err.Error()
}

func randomHex() string {
	var b [8]byte
	rand.Read(b[:])
	return hex.EncodeToString(b[:])
}

// cas is the state of one run of CAS.
type cas struct {
	cfg        Config
	servers    []*server
	ownsBucket bool // the check creates and removes the bucket
	key        string
	report     Report
	// unresolved maps the body of each write with an unknown outcome to the ETag that the write was
	// meant to replace.
	unresolved map[string]string
}

// clean deletes the test key and, if bucket is true, the bucket. It ignores errors.
func (c *cas) clean(bucket bool) {
	ctx, cancel := context.WithTimeout(context.Background(), c.cfg.Timeout)
	defer cancel()
	c.servers[0].do(ctx, http.MethodDelete, c.key, nil)
	if bucket {
		c.servers[0].do(ctx, http.MethodDelete, "", nil)
	}
}

func (c *cas) serverAt(i int) *server { return c.servers[i%len(c.servers)] }

func (c *cas) run(ctx context.Context) error {
	until := ctx
	if c.cfg.Duration > 0 {
		var cancel context.CancelFunc
		until, cancel = context.WithTimeout(ctx, c.cfg.Duration)
		defer cancel()
	}
	version, err := c.probe(ctx)
	if err != nil {
		return err
	}
	for stalled := 0; c.report.Generations < c.cfg.Generations && until.Err() == nil && len(c.report.Violations) < violationsMax; {
		if c.report.Generations%createEvery == createEvery-1 {
			if version, err = c.remove(ctx); err != nil {
				return err
			}
		}
		next, moved, err := c.generation(ctx, version)
		if err != nil {
			return err
		}
		version = next
		if !moved {
			if stalled++; stalled > stalledMax {
				return fmt.Errorf("%w: no write was acknowledged in %d rounds; the last response was %s", ErrUnavailable, stalled, c.read(ctx, 0, 1))
			}
			continue
		}
		stalled = 0
		c.report.Generations++
		if c.cfg.Progress != nil {
			c.cfg.Progress(c.report)
		}
	}
	return ctx.Err()
}

// remove deletes the test key, so that the next generation creates it. It returns the empty ETag
// that stands for an absent key.
func (c *cas) remove(ctx context.Context) (string, error) {
	for range readsMax {
		if a := c.serverAt(c.report.Generations).do(ctx, http.MethodDelete, c.key, nil); a.ok() {
			return "", nil
		} else if ctx.Err() != nil {
			return "", ctx.Err()
		}
	}
	return "", fmt.Errorf("%w: cannot delete the key", ErrUnavailable)
}

// read gets the test key, and retries until the response is a success or 404. It begins at the
// endpoint with the index from, and advances by step for each retry.
func (c *cas) read(ctx context.Context, from, step int) (a response) {
	backoff := throttle.Backoff{First: 20 * time.Millisecond, Max: time.Second}
	for i := range readsMax {
		a = c.serverAt(from+i*step).do(ctx, http.MethodGet, c.key, nil)
		notFound := a.err == nil && a.status == http.StatusNotFound
		if a.ok() || notFound || ctx.Err() != nil {
			break
		}
		throttle.NoteRetry(ctx, cmp.Or(a.err, fmt.Errorf("the server responded with %d %s", a.status, a.code)))
		_ = backoff.Wait(ctx, i+1) // the next iteration checks ctx
	}
	return a
}

// generation has all writers concurrently try to replace the object whose ETag is version, or to
// create the key if version is empty. It returns the key's ETag afterwards as next, and reports in
// moved whether that ETag has changed.
func (c *cas) generation(ctx context.Context, version string) (next string, moved bool, err error) {
	bodies, answers := make([]string, c.cfg.Writers), make([]response, c.cfg.Writers)
	condition := []string{"If-Match", version}
	if version == "" {
		condition = []string{"If-None-Match", "*"}
	}
	start := make(chan struct{})
	var wg sync.WaitGroup
	for w := range bodies {
		bodies[w] = fmt.Sprintf("generation %d, writer %d, %s", c.report.Generations+1, w, randomHex())
		wg.Go(func() {
			<-start
			answers[w] = c.serverAt(w).do(ctx, http.MethodPut, c.key, []byte(bodies[w]), condition...)
		})
	}
	close(start)
	wg.Wait()
	if ctx.Err() != nil {
		return "", false, ctx.Err()
	}
	now := c.read(ctx, c.report.Generations, 1)
	if !now.ok() && now.status != http.StatusNotFound {
		return "", false, fmt.Errorf("%w: cannot read the key: %s", ErrUnavailable, now)
	}
	return c.judge(version, bodies, answers, now)
}

// judge compares the responses that the writers got with now, the result of reading the key after a
// generation, and records any violation. Its results are those of generation.
func (c *cas) judge(version string, bodies []string, answers []response, now response) (next string, moved bool, err error) {
	g := c.report.Generations + 1
	// After a network error, a timeout, throttling or a server error, a write may or may not have
	// taken effect.
	var won, unsure []int
	for w, a := range answers {
		switch {
		case a.ok():
			won = append(won, w)
		case a.refused():
			c.report.Refused++
		case a.err == nil && a.status < 500 && a.status != http.StatusRequestTimeout && a.status != http.StatusTooManyRequests:
			return "", false, fmt.Errorf("%w: a conditional PUT returned %s", ErrUnavailable, a)
		default:
			unsure = append(unsure, w)
		}
	}
	c.report.Succeeded += len(won)
	c.report.Unknown += len(unsure)
	broken := func(format string, args ...any) {
		c.report.Violations = append(c.report.Violations, fmt.Sprintf("generation %d: ", g)+fmt.Sprintf(format, args...))
	}
	// The holder is the writer whose value the key has. It must be the only winner or, if nobody
	// won, a writer with an unknown outcome.
	holder := slices.Index(bodies, string(now.body))
	if !now.ok() {
		holder = -1
	}
	switch {
	case len(won) > 1:
		broken("%d writers succeeded in replacing the same version", len(won))
	case len(won) == 1 && holder != won[0]:
		broken("the update of writer %d was acknowledged but is lost: the key holds the value of %s", won[0], writerName(holder))
	case len(won) == 0 && holder >= 0 && !slices.Contains(unsure, holder):
		broken("the write of writer %d was rejected, but the key holds its value", holder)
	case len(won) == 0 && holder < 0 && now.etag != version && !c.isLateWrite(now, version):
		broken("no writer succeeded, but the key has changed")
	}
	// A write with an unknown outcome may still take effect in a later generation.
	for _, w := range unsure {
		c.unresolved[bodies[w]] = version
	}
	return now.etag, now.etag != version, nil
}

// isLateWrite reports whether the key holds the value of an earlier write with an unknown outcome
// that was meant to replace the same version. Such a write may legitimately take effect late.
func (c *cas) isLateWrite(now response, version string) bool {
	of, ok := c.unresolved[string(now.body)]
	return now.ok() && ok && of == version
}

func writerName(writer int) string {
	if writer < 0 {
		return "none of them"
	}
	return fmt.Sprintf("writer %d", writer)
}
