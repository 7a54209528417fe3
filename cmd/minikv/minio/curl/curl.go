// Package curl implements the subset of curl that container health checks need: GET and HEAD
// requests to an address of the local machine. Main is the entry point.
package curl

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"minikv/internal/buildinfo"
	"minikv/internal/client/httpclient"
	"minikv/internal/throttle"
)

// These are the exit codes of the real curl.
const (
	exitOK       = 0
	exitUsage    = 2
	exitURL      = 3
	exitNoHost   = 6
	exitConnect  = 7
	exitHTTP     = 22
	exitWrite    = 23
	exitTimeout  = 28
	exitTLS      = 35
	exitRedirect = 47
)

const redirectsMax = 50

// transientStatuses are the statuses that --retry retries, with or without --fail.
var transientStatuses = []int{
	http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusInternalServerError,
	http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
}

type options struct {
	silent, showError, head, follow, insecure, include, verbose bool
	fail, failWithBody, retryRefused, retryAll                  bool

	method, output, format            string
	seconds, connect, delay, retryFor float64
	retries                           int
	headers                           []string
}

// Main runs curl with the given arguments, and returns its exit code.
func Main(args []string) int {
	var o options
	fs := pflag.NewFlagSet("curl", pflag.ContinueOnError)
	fs.BoolVarP(&o.fail, "fail", "f", false, "end with 22 when the status is 400 or more")
	fs.BoolVarP(&o.silent, "silent", "s", false, "do not print errors")
	fs.BoolVarP(&o.showError, "show-error", "S", false, "print errors, even with -s")
	fs.BoolVarP(&o.head, "head", "I", false, "show the header only")
	fs.BoolVarP(&o.include, "include", "i", false, "show the header, too")
	fs.BoolVarP(&o.follow, "location", "L", false, "follow redirects")
	fs.BoolVarP(&o.insecure, "insecure", "k", false, "take any certificate")
	fs.BoolVarP(&o.verbose, "verbose", "v", false, "print the status")
	fs.StringVarP(&o.method, "request", "X", "", "GET or HEAD")
	fs.StringVarP(&o.output, "output", "o", "", "file for the answer")
	fs.StringVarP(&o.format, "write-out", "w", "", `what to print at the end: %{http_code} and \n`)
	fs.StringArrayVarP(&o.headers, "header", "H", nil, "a line of the header")
	fs.Float64VarP(&o.seconds, "max-time", "m", 0, "seconds for all of it")
	fs.Float64Var(&o.connect, "connect-timeout", 0, "seconds to connect")
	fs.IntVar(&o.retries, "retry", 0, "how often to try again")
	fs.Float64Var(&o.delay, "retry-delay", 0, "seconds between two tries")
	fs.BoolVar(&o.retryRefused, "retry-connrefused", false, "try again also when nothing listens")
	fs.BoolVar(&o.retryAll, "retry-all-errors", false, "try again after any error")
	fs.Float64Var(&o.retryFor, "retry-max-time", 0, "seconds after which it does not try again")
	fs.BoolVar(&o.failWithBody, "fail-with-body", false, "like --fail, but print the response")
	version := fs.BoolP("version", "V", false, "show the version")
	_ = fs.String("noproxy", "", "")
	_ = fs.MarkHidden("noproxy") // The flag exists, so this cannot fail.
	for _, name := range []string{"no-progress-meter", "ipv4", "http1.1"} {
		_ = fs.Bool(name, false, "")
		_ = fs.MarkHidden(name)
	}
	err := fs.Parse(args)
	if errors.Is(err, pflag.ErrHelp) {
		return exitOK
	}
	if *version {
		fmt.Println("curl of minikv", buildinfo.String(), "(addresses of this machine only)")
		return exitOK
	}
	if err != nil || fs.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "curl: this is minikv, which asks one address of this machine, for health checks:", errorTextOr(err, "give one URL"))
		return exitUsage
	}
	code, err := o.requestWithRetries(fs.Arg(0))
	if err != nil && (!o.silent || o.showError) {
		fmt.Fprintf(os.Stderr, "curl: (%d) %v\n", code, err)
	}
	return code
}

func errorTextOr(err error, otherwise string) string {
	if err != nil {
		return err.Error()
	}
	return otherwise
}

// requestWithRetries sends the request, and retries it after transient failures as often as --retry
// allows.
func (o *options) requestWithRetries(address string) (code int, err error) {
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	ctx := context.Background()
	if o.seconds > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, seconds(o.seconds))
		defer cancel()
	}
	backoff := throttle.Backoff{First: time.Second, Max: 10 * time.Minute}
	start := time.Now()
	for i := 0; ; i++ {
		var retryable bool
		code, retryable, err = o.request(ctx, address)
		if o.retryAll && code != exitOK && code != exitUsage {
			retryable = true
		}
		late := o.retryFor > 0 && time.Since(start) >= seconds(o.retryFor)
		if !retryable || i == o.retries || late || ctx.Err() != nil {
			return code, err
		}
		if i == 0 && !o.silent { // as in curl, --show-error does not bring back warnings
			fmt.Fprintln(os.Stderr, "curl: retrying after an error:", errorTextOr(err, "the server responded with an error status"))
		}
		wait := backoff.After(i + 1)
		if o.delay > 0 {
			wait = seconds(o.delay)
		}
		if throttle.Sleep(ctx, wait) != nil {
			return exitTimeout, ctx.Err()
		}
	}
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// request sends one request and prints the response. retryable is true if it failed in a way that a
// retry may fix.
func (o *options) request(ctx context.Context, address string) (code int, retryable bool, err error) {
	method := http.MethodGet
	if o.head {
		method = http.MethodHead
	}
	if o.method != "" {
		method = o.method
	}
	if method != http.MethodGet && method != http.MethodHead {
		return exitUsage, false, fmt.Errorf("the method %s is not there: this is minikv, for health checks", method)
	}
	req, err := http.NewRequestWithContext(ctx, method, address, nil)
	if err != nil {
		return exitURL, false, err
	}
	req.Header.Set("User-Agent", "curl/8 (minikv)")
	for _, h := range o.headers {
		name, value, _ := strings.Cut(h, ":")
		req.Header.Set(strings.TrimSpace(name), strings.TrimSpace(value))
	}
	a, err := o.client().Do(req)
	if err != nil {
		code := exitCodeOf(err)
		retryable = code == exitTimeout || (code == exitConnect && o.retryRefused)
		return code, retryable, err
	}
	defer a.Body.Close()
	if o.verbose {
		fmt.Fprintln(os.Stderr, "<", a.Proto, a.Status)
	}
	bad := (o.fail || o.failWithBody) && a.StatusCode >= http.StatusBadRequest
	if !bad || o.failWithBody {
		if err := o.writeResponse(a); err != nil {
			return exitWrite, false, err
		}
	}
	if o.format != "" {
		status := fmt.Sprintf("%03d", a.StatusCode)
		variables := strings.NewReplacer(`\n`, "\n", "%{http_code}", status, "%{response_code}", status)
		fmt.Print(variables.Replace(o.format))
	}
	transient := slices.Contains(transientStatuses, a.StatusCode)
	if bad {
		return exitHTTP, transient, fmt.Errorf("The requested URL returned error: %d", a.StatusCode) //nolint:staticcheck // curl has the same message
	}
	return exitOK, transient, nil
}

func (o *options) writeResponse(a *http.Response) error {
	out := io.Writer(os.Stdout)
	if o.output != "" && o.output != "-" {
		f, err := os.Create(o.output)
		if err != nil {
			return err
		}
		defer f.Close()
		out = f
	}
	if o.head || o.include {
		fmt.Fprintf(out, "%s %s\r\n", a.Proto, a.Status)
		if err := a.Header.Write(out); err != nil {
			return err
		}
		fmt.Fprint(out, "\r\n")
	}
	_, err := io.Copy(out, a.Body)
	return err
}

func (o *options) client() *http.Client {
	d := &net.Dialer{Timeout: seconds(o.connect)}
	return httpclient.New(httpclient.Options{
		NoKeepAlive: true, NoCompression: true, TLS: &tls.Config{InsecureSkipVerify: o.insecure}, Redirect: o.checkRedirect,
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			return dialLocal(ctx, d, network, address)
		},
	})
}

func (o *options) checkRedirect(_ *http.Request, via []*http.Request) error {
	if !o.follow {
		return http.ErrUseLastResponse
	}
	if len(via) >= redirectsMax {
		return errRedirects
	}
	return nil
}

var errRedirects = errors.New("too many redirects")

func exitCodeOf(err error) int {
	var (
		dns  *net.DNSError
		cert *tls.CertificateVerificationError
		head tls.RecordHeaderError
		nerr net.Error
	)
	switch {
	case errors.Is(err, errRedirects):
		return exitRedirect
	case errors.As(err, &dns):
		return exitNoHost
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, errNotLocal):
		return exitConnect
	case errors.As(err, &cert), errors.As(err, &head):
		return exitTLS
	case errors.As(err, &nerr) && nerr.Timeout():
		return exitTimeout
	}
	return exitConnect
}
