package otlp

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"golang.org/x/net/http/httpguts"

	"minikv/internal/certs"
	"minikv/internal/telemetry/tracing"
)

// The SDK reads the variables for the resource, the batches and the span limits itself, but it
// ignores a value that it cannot parse. This file validates those variables first, and reads all
// others.

const (
	protocolHTTP = "http/protobuf"
	protocolGRPC = "grpc"
)

// queueMax bounds OTEL_BSP_MAX_QUEUE_SIZE. A span takes about 1 KiB while it waits.
const queueMax = 1 << 20

// settings holds the values of the OTEL_* variables that this package applies itself.
type settings struct {
	endpoint string // a complete URL; empty if tracing is off
	protocol string
	tls      *tls.Config
	headers  map[string]string
	gzip     bool
	timeout  time.Duration // limits one export attempt
	sampling tracing.Sampling
	queue    int
	warnings []string
}

// variables are the OTEL_* variables that have not been read yet. An empty one counts as unset.
type variables struct {
	values map[string]string
	errs   []error
}

// take returns a variable and marks it as read.
func (v *variables) take(name string) string {
	value := v.values[name]
	delete(v.values, name)
	return value
}

// exporter takes the variable for an option of the exporter, and returns its name and value.
// OTEL_EXPORTER_OTLP_TRACES_* overrides OTEL_EXPORTER_OTLP_*.
func (v *variables) exporter(option string) (name, value string) {
	general, specific := "OTEL_EXPORTER_OTLP_"+option, "OTEL_EXPORTER_OTLP_TRACES_"+option
	name, value = general, v.take(general)
	if s := v.take(specific); s != "" {
		name, value = specific, s
	}
	return name, value
}

func (v *variables) refuse(name, format string, args ...any) {
	v.errs = append(v.errs, fmt.Errorf("%s: %s", name, fmt.Sprintf(format, args...)))
}

// choice returns value in lower case if it is allowed, and records an error otherwise. The first
// allowed value is the default.
func (v *variables) choice(name, value string, allowed ...string) string {
	chosen := cmp.Or(strings.ToLower(value), allowed[0])
	if !slices.Contains(allowed, chosen) {
		v.refuse(name, "%q is not supported; use one of %s", value, strings.Join(allowed, ", "))
		return allowed[0]
	}
	return chosen
}

// number parses a whole number from least to most, and records an error if value is not one. It
// returns 0 for an empty or invalid value.
func (v *variables) number(name, value string, least, most int) int {
	n, err := strconv.Atoi(value)
	if value != "" && (err != nil || n < least || n > most) {
		v.refuse(name, "%q is not a whole number from %d to %d", value, least, most)
		return 0
	}
	return n
}

// readEnvironment validates the OTEL_* variables in environ, and returns the settings that they
// make.
func readEnvironment(environ []string) (settings, error) {
	v := &variables{values: map[string]string{}}
	for _, entry := range environ {
		if name, value, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "OTEL_") && strings.TrimSpace(value) != "" {
			v.values[name] = value
		}
	}
	all := slices.Sorted(maps.Keys(v.values))
	disabled := v.choice("OTEL_SDK_DISABLED", v.take("OTEL_SDK_DISABLED"), "false", "true") == "true"
	exporter := v.take("OTEL_TRACES_EXPORTER")
	if disabled || strings.EqualFold(exporter, "none") {
		return settings{}, nil
	}
	var s settings
	name, endpoint := v.exporter("ENDPOINT")
	if endpoint == "" {
		if len(all) > 0 {
			s.warnings = []string{"tracing is off because OTEL_EXPORTER_OTLP_ENDPOINT is not set, so these variables have no effect: " + strings.Join(all, ", ")}
		}
		return s, nil
	}
	v.choice("OTEL_TRACES_EXPORTER", exporter, "otlp", "none")
	s.readExporter(v, name, strings.TrimSpace(endpoint))
	s.readSampler(v)
	s.readLimits(v)
	s.readRest(v)
	return s, errors.Join(v.errs...)
}

func (s *settings) readExporter(v *variables, endpointName, endpoint string) {
	name, value := v.exporter("PROTOCOL")
	s.protocol = v.choice(name, value, protocolHTTP, protocolGRPC)
	name, value = v.exporter("INSECURE")
	insecure := v.choice(name, value, "false", "true") == "true"
	if s.protocol == protocolGRPC && !strings.Contains(endpoint, "://") {
		endpoint = map[bool]string{true: "http://", false: "https://"}[insecure] + endpoint
	}
	plaintext := strings.HasPrefix(strings.ToLower(endpoint), "http://")
	if value != "" && insecure != plaintext {
		s.warnings = append(s.warnings, fmt.Sprintf("%s=%s has no effect: the scheme of %s selects TLS or plaintext", name, value, endpointName))
	}
	s.readEndpoint(v, endpointName, endpoint)
	s.tls = readCertificates(v, plaintext)

	name, value = v.exporter("COMPRESSION")
	s.gzip = v.choice(name, value, "none", "gzip") == "gzip"
	name, value = v.exporter("TIMEOUT")
	s.timeout = time.Duration(cmp.Or(v.number(name, value, 1, millisecondsMax), 10000)) * time.Millisecond
	name, value = v.exporter("HEADERS")
	s.headers = readPairs(v, name, value, func(key, value string) bool {
		return httpguts.ValidHeaderFieldName(key) && httpguts.ValidHeaderFieldValue(value)
	})
}

func (s *settings) readEndpoint(v *variables, name, endpoint string) {
	u, err := url.Parse(endpoint)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	switch {
	case strings.ContainsAny(endpoint, "@?#"): // the error omits the URL, which may hold a secret
		v.refuse(name, "the URL must have no credentials, query or fragment; send credentials with OTEL_EXPORTER_OTLP_HEADERS")
	case !isHTTP || u.Hostname() == "":
		v.refuse(name, "%q is not an http or https URL, such as http://collector:4318", endpoint)
	case s.protocol == protocolGRPC && strings.Trim(u.Path, "/") != "":
		v.refuse(name, "%q has a path, which the protocol grpc does not use; remove it", endpoint)
	case s.protocol == protocolHTTP && name == "OTEL_EXPORTER_OTLP_ENDPOINT":
		s.endpoint = u.JoinPath("v1/traces").String()
	case s.protocol == protocolHTTP:
		u.Path = cmp.Or(u.Path, "/")
		s.endpoint = u.String()
	default:
		s.endpoint = u.Scheme + "://" + u.Host
	}
}

func readCertificates(v *variables, plaintext bool) *tls.Config {
	config := &tls.Config{}
	authorityName, authority := v.exporter("CERTIFICATE")
	certName, cert := v.exporter("CLIENT_CERTIFICATE")
	keyName, key := v.exporter("CLIENT_KEY")
	if authority != "" {
		var err error
		config.RootCAs, err = certs.LoadPool(authority, certs.WithoutSystem)
		switch {
		case plaintext:
			v.refuse(authorityName, "a certificate needs an https endpoint")
		case errors.Is(err, certs.ErrNoCertificate):
			v.refuse(authorityName, "%q has no certificate in PEM format", authority)
		case err != nil:
			v.refuse(authorityName, "%v", err)
		}
	}
	switch {
	case cert == "" && key == "":
	case plaintext:
		v.refuse(certName, "a client certificate needs an https endpoint")
	case cert == "":
		v.refuse(keyName, "it needs %sCERTIFICATE", strings.TrimSuffix(keyName, "KEY"))
	case key == "":
		v.refuse(certName, "it needs %sKEY", strings.TrimSuffix(certName, "CERTIFICATE"))
	default:
		// Each connection reads the files again, so that a renewed certificate takes effect.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			pair, err := certs.LoadPair(cert, key)
			return &pair, err
		}
		if _, err := config.GetClientCertificate(nil); err != nil {
			v.refuse(certName, "%v", err)
		}
	}
	return config
}

// readPairs parses a list such as "a=1,b=2". Its error does not quote the list, which may hold a
// secret.
func readPairs(v *variables, name, list string, valid func(key, value string) bool) map[string]string {
	if list == "" {
		return nil
	}
	pairs := map[string]string{}
	for i, pair := range strings.Split(list, ",") {
		key, escaped, found := strings.Cut(pair, "=")
		value, err := url.PathUnescape(escaped)
		if key = strings.TrimSpace(key); !found || key == "" || err != nil || !valid(key, value) {
			v.refuse(name, "entry %d is not NAME=VALUE with a percent-encoded value", i+1)
		}
		pairs[key] = strings.TrimSpace(value)
	}
	return pairs
}

func (s *settings) readSampler(v *variables) {
	const argName = "OTEL_TRACES_SAMPLER_ARG"
	sampler := v.choice("OTEL_TRACES_SAMPLER", v.take("OTEL_TRACES_SAMPLER"), "parentbased_always_on",
		"parentbased_always_off", "parentbased_traceidratio", "always_on", "always_off", "traceidratio")
	root, parentBased := strings.CutPrefix(sampler, "parentbased_")
	s.sampling = tracing.Sampling{Ratio: 1, ParentBased: parentBased}
	if root == "always_off" {
		s.sampling.Ratio = 0
	}
	switch arg := v.take(argName); {
	case arg == "":
	case root != "traceidratio":
		s.warnings = append(s.warnings, fmt.Sprintf("%s has no effect with the sampler %s; set OTEL_TRACES_SAMPLER=parentbased_traceidratio", argName, sampler))
	default:
		ratio, err := strconv.ParseFloat(strings.TrimSpace(arg), 64)
		if err != nil || !(ratio >= 0 && ratio <= 1) {
			v.refuse(argName, "%q is not a number from 0 to 1; 0.01 samples 1 %% of requests", arg)
		}
		s.sampling.Ratio = ratio
	}
}

// millisecondsMax is the longest time that the OpenTelemetry specification asks SDKs to accept.
const millisecondsMax = 1<<31 - 1

func (s *settings) readLimits(v *variables) {
	number := func(name string, least, most int) int { return v.number(name, v.take(name), least, most) }
	number("OTEL_BSP_SCHEDULE_DELAY", 1, millisecondsMax)
	number("OTEL_BSP_EXPORT_TIMEOUT", 1, millisecondsMax)
	s.queue = cmp.Or(number("OTEL_BSP_MAX_QUEUE_SIZE", 1, queueMax), sdktrace.DefaultMaxQueueSize)
	number("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", 1, s.queue)
	for _, limit := range []string{
		"ATTRIBUTE_VALUE_LENGTH", "ATTRIBUTE_COUNT", "SPAN_ATTRIBUTE_VALUE_LENGTH", "SPAN_ATTRIBUTE_COUNT",
		"SPAN_EVENT_COUNT", "EVENT_ATTRIBUTE_COUNT", "SPAN_LINK_COUNT", "LINK_ATTRIBUTE_COUNT",
	} {
		number("OTEL_"+limit+"_LIMIT", 0, 1<<31-1)
	}
}

// readRest validates the resource attributes, and warns of the remaining variables, which have no
// effect.
func (s *settings) readRest(v *variables) {
	v.take("OTEL_SERVICE_NAME")
	readPairs(v, "OTEL_RESOURCE_ATTRIBUTES", v.take("OTEL_RESOURCE_ATTRIBUTES"), func(_, _ string) bool { return true })
	if p := v.take("OTEL_PROPAGATORS"); p != "" && !strings.EqualFold(p, "tracecontext") {
		s.warnings = append(s.warnings, fmt.Sprintf("OTEL_PROPAGATORS=%q has no effect: minikv always reads the traceparent header, and no other", p))
	}
	for _, name := range []string{"OTEL_METRICS_EXPORTER", "OTEL_LOGS_EXPORTER"} {
		if strings.EqualFold(v.values[name], "none") {
			v.take(name)
		}
	}
	if rest := slices.Sorted(maps.Keys(v.values)); len(rest) > 0 {
		s.warnings = append(s.warnings, "minikv exports only traces, and does not support these variables: "+strings.Join(rest, ", "))
	}
}
