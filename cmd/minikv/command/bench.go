package command

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/bench"
	"minikv/cmd/minikv/bench/wire"
	"minikv/cmd/minikv/objectcmd"
	"minikv/cmd/minikv/progress"
	"minikv/cmd/minikv/transfer"
	"minikv/internal/client/s3client"
	"minikv/internal/units"
	"minikv/sigv4"
)

const benchHelp = `Benchmark any S3 server. The operations are put, get, stat, list, delete and mixed.
By default, all but mixed run one after another. The mixed workload picks a random operation for
each request, with the weights of --mix.

Two more operations, batch-put and batch-get, send batches to minikv's REST API. They need
--rest-endpoint, and use the bucket that this API serves: minikv, unless --bucket names another.

Each client has its own connection and sends its next request when the previous one completes. A
server that stalls therefore gets fewer requests, and the stall counts once per client. With --rate,
requests follow a fixed schedule, and latency is measured from the scheduled time.

Objects contain random data, and every read is verified. They are written to a temporary bucket, or
to --bucket. An existing bucket is kept, and only the objects that this run wrote are touched.

With --against, a second server is measured in alternation with the first. A difference is reported
only if it is statistically significant.

Credentials come from MINIKV_ACCESS_KEY and MINIKV_SECRET_KEY as for all commands, or else from the
same places as for the AWS CLI (AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or a profile). The
second server uses the AWS credentials, or those of the first server if there are none.

Exits with 8 if requests failed or the cleanup was incomplete.`

// benchFlags holds the flags of minikv bench. The parse method validates them and completes cfg.
type benchFlags struct {
	cfg                       bench.Config
	conn                      connection
	profile, region           string
	against                   string
	againstAccess, againstKey string
	againstProfile            string
	insecure                  bool
	timeout                   time.Duration
	sizes, mix, part, rest    string
	pids, againstPIDs         []int
}

func newBench(e *env) *cobra.Command {
	var b benchFlags
	c := &cobra.Command{
		Use: "bench [OPERATION]...", Short: "Benchmark any S3 server", Long: benchHelp,
		Example: "  minikv bench\n  minikv bench get --size 1MiB --clients 32 --duration 1m\n" +
			"  minikv bench mixed --endpoint https://s3.example.com",
		ValidArgs: operationNames(),
	}
	b.conn.add(c, e)
	c.Flag("endpoint").Usage = "URL of the S3 API (MINIKV_S3_ENDPOINT, AWS_ENDPOINT_URL); without it, the node at " +
		"MINIKV_ENDPOINT is asked before the default is assumed (default http://127.0.0.1:" + s3Port + ")"
	f := c.Flags()
	f.StringVar(&b.profile, "profile", "", "AWS CLI profile to take credentials from (AWS_PROFILE)")
	f.StringVar(&b.region, "region", "", "region to sign requests for (AWS_REGION) (default us-east-1, or what the server asks for)")
	f.BoolVar(&b.insecure, "insecure", false, "skip TLS certificate verification")
	f.StringVar(&b.against, "against", "", "URL of a second S3 server to compare with")
	f.StringVar(&b.againstAccess, "against-access-key", "", "access key of the second server (AWS_ACCESS_KEY_ID)")
	f.StringVar(&b.againstKey, "against-secret-key", "", "secret key of the second server; prefer AWS_SECRET_ACCESS_KEY, because other local users "+
		"can see flags")
	f.StringVar(&b.againstProfile, "against-profile", "", "AWS CLI profile with the credentials of the second server")
	f.IntSliceVar(&b.pids, "pid", nil, "process IDs of the server, to report its CPU time per request (local Linux servers only)")
	f.IntSliceVar(&b.againstPIDs, "against-pid", nil, "process IDs of the second server")
	f.StringVar(&b.sizes, "size", "4KiB", "object size: one size, a range (1KiB-1MiB) or weighted sizes (4KiB:90,1MiB:10)")
	f.IntVar(&b.cfg.Clients, "clients", 16, "number of concurrent clients")
	f.DurationVar(&b.cfg.Duration, "duration", 10*time.Second, "how long to run each operation")
	f.Int64Var(&b.cfg.Objects, "objects", 0, "number of requests for each operation, instead of --duration")
	f.DurationVar(&b.cfg.WarmUp, "warm-up", time.Second, "unmeasured warm-up time before each operation")
	f.Float64Var(&b.cfg.Rate, "rate", 0, "fixed request rate per second (default: as fast as the server responds)")
	f.StringVar(&b.mix, "mix", "get=45,stat=30,put=15,delete=10", "weights of the operations in the mixed workload")
	f.StringVar(&b.rest, "rest-endpoint", "", "URL of minikv's REST API, for batch-put and batch-get")
	f.IntVar(&b.cfg.BatchSize, "batch-size", 1000, "number of objects in one batch")
	f.StringVar(&b.cfg.Bucket, "bucket", "", "bucket to use (default: a new bucket with a random name)")
	f.StringVar(&b.cfg.Prefix, "prefix", "bench/", "prefix of all object keys")
	f.StringVar(&b.part, "part-size", "64MiB", "multipart upload part size; larger objects are uploaded in parts")
	typeFlags(c, "size", "size", "part-size")
	f.Uint64Var(&b.cfg.Seed, "seed", 1, "random seed for keys, sizes and contents")
	f.BoolVar(&b.cfg.Sign, "sign-payload", false, "sign the SHA-256 of each request body, which costs client CPU time")
	f.IntVar(&b.cfg.Shrinks, "compressible", 1, "compression ratio of the generated data; 1 is incompressible")
	f.DurationVar(&b.timeout, "timeout", time.Minute, "timeout of one request")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if err := b.parse(cmd.Context(), args); err != nil {
			return err
		}
		e.interrupted = "nothing was measured, and the test objects were removed"
		line := e.progress()
		b.cfg.Progress = func(p bench.Progress) { line.Show(benchState(p)) }
		report, err := bench.Run(cmd.Context(), b.cfg)
		line.End()
		return finishBench(e, report, err)
	}
	return c
}

func operationNames() (names []string) {
	for _, op := range bench.Ops() {
		names = append(names, string(op))
	}
	return names
}

// parse validates the flags and the operation names in args, and completes b.cfg.
func (b *benchFlags) parse(ctx context.Context, args []string) error {
	cfg := &b.cfg
	for _, a := range args {
		if !strings.Contains(" "+strings.Join(operationNames(), " ")+" ", " "+a+" ") {
			return usagef("unknown operation %q; allowed: %s", a, strings.Join(operationNames(), ", "))
		}
		cfg.Ops = append(cfg.Ops, bench.Op(a))
	}
	if len(args) == 0 {
		cfg.Ops = []bench.Op{bench.Put, bench.Get, bench.Stat, bench.List, bench.Delete}
	}
	var err error
	if cfg.Sizes, err = bench.ParseSizes(b.sizes); err != nil {
		return usagef("--size: %w", err)
	}
	if cfg.Mix, err = bench.ParseMix(b.mix); err != nil {
		return usagef("--mix: %w", err)
	}
	if cfg.PartSize, err = units.ParseSize(b.part); err != nil {
		return usagef("--part-size: %w", err)
	}
	if cfg.PartSize < 5<<20 || cfg.PartSize > 5<<30 {
		return usagef("--part-size: %q is not allowed; allowed: 5MiB to 5GiB", b.part)
	}
	validTimes := cfg.Duration > 0 && cfg.WarmUp >= 0 && b.timeout > 0
	validRate := cfg.Rate >= 0 && cfg.Rate < 1e9
	switch {
	case cfg.Sizes.Max() > 10_000*cfg.PartSize:
		return usagef("--size: %s has more than 10,000 parts of --part-size %s", b.sizes, b.part)
	case cfg.Clients < 1 || cfg.Clients > 4096:
		return usagef("--clients: %d is not allowed; allowed: 1 to 4,096", cfg.Clients)
	case !validTimes || !validRate || cfg.Objects < 0:
		return usagef("--duration, --timeout, --warm-up, --objects and --rate must not be negative, and the first two not 0")
	case cfg.Shrinks < 1 || cfg.Shrinks > 1000:
		return usagef("--compressible: %d is not allowed; allowed: 1 to 1,000", cfg.Shrinks)
	case len(cfg.Prefix) > 900:
		return usagef("--prefix: more than 900 bytes leave no room for keys")
	}
	cfg.Processes = [][]int{b.pids, b.againstPIDs}
	for i, name := range []string{"--pid", "--against-pid"} {
		for _, pid := range cfg.Processes[i] {
			if err := bench.CheckProcess(pid); err != nil {
				return usagef("%s: %w", name, err)
			}
		}
	}
	if err := b.checkBatches(); err != nil {
		return err
	}
	if cfg.Bucket == "" {
		random := make([]byte, 5)
		rand.Read(random) // never fails
		cfg.Bucket = "minikv-bench-" + hex.EncodeToString(random)
	}
	return b.addServers(ctx)
}

// checkBatches checks the flags of batch-put and batch-get.
func (b *benchFlags) checkBatches() error {
	const operationsMax, bytesMax = 5000, 32 << 20 // limits of one batch in the REST API
	cfg := &b.cfg
	switch batches := slices.ContainsFunc(cfg.Ops, bench.Op.IsBatch); {
	case cfg.BatchSize < 1 || cfg.BatchSize > operationsMax:
		return usagef("--batch-size: %d is not allowed; allowed: 1 to 5,000", cfg.BatchSize)
	case !batches && b.rest != "":
		return usagef("--rest-endpoint applies only to batch-put and batch-get: name one of them")
	case !batches:
		return nil
	case b.against != "":
		return usagef("--against is not supported for batch-put and batch-get: measure each server in its own run")
	case wire.CheckOrigin(b.rest) != nil:
		return usagef("--rest-endpoint: %q is not allowed; batches need the URL of the REST API, such as %s", b.rest, endpointDefault)
	case cfg.Sizes.Max() > bytesMax/int64(cfg.BatchSize):
		return usagef("%d objects of --size %s exceed the 32 MiB of a batch: lower --size or --batch-size", cfg.BatchSize, b.sizes)
	}
	cfg.REST, cfg.Bucket = []string{strings.TrimSuffix(b.rest, "/")}, cmp.Or(cfg.Bucket, "minikv")
	return nil
}

// addServers resolves the endpoint and the credentials of the server under test, and of the second
// server if --against is set, and adds them to b.cfg.
func (b *benchFlags) addServers(ctx context.Context) error {
	file, err := b.conn.readConfig()
	if err != nil {
		return usageError{err}
	}
	trust, err := b.trust(cmp.Or(b.conn.caFile(file), os.Getenv("AWS_CA_BUNDLE")))
	if err != nil {
		return err
	}
	web := newProbeClient(trust.Clone())
	defer web.CloseIdleConnections()
	endpoint, err := b.endpoint(ctx, web.Do, file)
	if err != nil {
		return err
	}
	own, err := b.conn.resolve(endpoint, file)
	if err != nil {
		return err
	}
	keys := transfer.Keys{AccessKey: own.AccessKey, SecretKey: own.SecretKey, SessionToken: own.SessionToken}
	// Without an explicit minikv access key, keys holds at most the root credentials of a local
	// server. The AWS credentials take precedence over those.
	if b.profile != "" || cmp.Or(b.conn.accessKey, os.Getenv("MINIKV_ACCESS_KEY"), file["access_key"]) == "" {
		if keys, err = awsCredentials(ctx, b.profile, keys); err != nil {
			return err
		}
	}
	if keys.AccessKey == "" {
		keys = objectcmd.DevKeys(ctx, web.Do, endpoint)
	}
	if keys.AccessKey == "" {
		return usagef("credentials are missing: MINIKV_ACCESS_KEY and MINIKV_SECRET_KEY, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	if err := b.addServer("--endpoint", endpoint, trust, keys); err != nil || b.against == "" {
		return err
	}
	if (b.againstAccess == "") != (b.againstKey == "") {
		return usagef("--against-access-key and --against-secret-key must be set together")
	}
	if b.againstAccess != "" {
		keys = transfer.Keys{AccessKey: b.againstAccess, SecretKey: b.againstKey}
	} else if keys, err = awsCredentials(ctx, b.againstProfile, keys); err != nil {
		return err
	}
	return b.addServer("--against", b.against, trust, keys)
}

// endpoint returns the S3 address that the user has named, or else asks the node.
func (b *benchFlags) endpoint(ctx context.Context, send s3client.HTTP, file map[string]string) (string, error) {
	named := cmp.Or(b.conn.endpoint, os.Getenv("MINIKV_S3_ENDPOINT"), os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"))
	if named != "" {
		return named, nil
	}
	rest := cmp.Or(b.rest, configuredREST(file))
	node, err := objectcmd.AskNode(ctx, send, cmp.Or(rest, endpointDefault))
	if err != nil {
		return "", usageError{err}
	}
	if rest != "" || node.NamesS3() {
		return b.conn.env.s3OrDefault(ctx, node)
	}
	// Nothing points to a minikv node, so the default port may belong to any S3 server.
	address := node.DefaultS3()
	b.conn.env.warnOfGuess(address)
	return address.URL, nil
}

func (b *benchFlags) trust(caCert string) (*tls.Config, error) {
	trust, err := trusting(caCert)
	if err != nil {
		return nil, err
	}
	trust = cmp.Or(trust, &tls.Config{MinVersion: tls.VersionTLS12})
	trust.InsecureSkipVerify = b.insecure
	return trust, nil
}

// awsCredentials returns the credentials that the AWS CLI would use with profile, or fallback if
// there are none.
func awsCredentials(ctx context.Context, profile string, fallback transfer.Keys) (transfer.Keys, error) {
	provider, err := transfer.FromAWS(ctx, profile)
	if err != nil {
		return fallback, usageError{err}
	}
	if c, err := provider.Retrieve(ctx); err == nil && c.AccessKeyID != "" {
		return transfer.Keys{AccessKey: c.AccessKeyID, SecretKey: c.SecretAccessKey, SessionToken: c.SessionToken}, nil
	}
	return fallback, nil
}

func (b *benchFlags) addServer(flag, endpoint string, trust *tls.Config, keys transfer.Keys) error {
	if err := wire.CheckOrigin(endpoint); err != nil {
		return usagef("%s: %w", flag, err)
	}
	s := &wire.Server{
		Origin: strings.TrimSuffix(endpoint, "/"), Timeout: b.timeout, Token: keys.SessionToken,
		TLS: trust.Clone(),
		Signer: sigv4.Signer{
			AccessKey: keys.AccessKey, SecretKey: keys.SecretKey,
			Region: cmp.Or(b.region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), "us-east-1"),
		},
	}
	b.cfg.Servers = append(b.cfg.Servers, s)
	return nil
}

func benchState(p bench.Progress) progress.State {
	what := p.Doing + " at " + p.Server
	if p.Op != "" {
		what = string(p.Op) + ": " + what
	}
	return progress.State{What: what, Done: p.Requests, Unit: "requests", Left: p.Left}
}

// finishBench prints the results, if there are any, and converts the error of the run and its
// failed requests into an error with the right exit code.
func finishBench(e *env, report bench.Report, err error) error {
	if len(report.Results) > 0 {
		show := func() error { return report.Print(e.out) }
		if e.json {
			show = func() error { return printJSON(e.out, report) }
		}
		serr := show()
		if err == nil {
			err = serr
		}
	}
	if n := report.Failed(); err == nil && n > 0 {
		return benchError{fmt.Errorf("%d requests failed", n), ExitDegraded}
	}
	var (
		fault *bench.Fault
		left  bench.LeftError
		lost  *net.OpError

		untrusted *tls.CertificateVerificationError
	)
	switch {
	case err == nil:
		return nil
	case errors.As(err, &left):
		return benchError{err, ExitDegraded}
	case errors.As(err, &fault):
		return benchError{err, statusCode(fault.Status)}
	case errors.As(err, &lost), errors.As(err, &untrusted), errors.Is(err, context.DeadlineExceeded):
		return benchError{err, ExitUnavailable}
	case report.Failed() > 0:
		return benchError{err, ExitDegraded}
	}
	return err
}

// benchError is an error of minikv bench that carries its exit code.
type benchError struct {
	error
	code int
}

// hint returns advice on how to fix the error, or "" if there is none.
func (e benchError) hint() string {
	var unknown x509.UnknownAuthorityError
	switch {
	case errors.As(e.error, &unknown):
		return "pass the CA that signed the server's certificate with --ca-cert FILE, or skip verification with --insecure"
	case errors.Is(e.error, syscall.ECONNREFUSED):
		return "nothing listens at that address: check that the server is running and that this is its S3 port"
	}
	return ""
}

func (e benchError) ExitCode() (int, exitRank) { return e.code, rankBench }

func (e benchError) Unwrap() error { return e.error }
