//go:build e2e && long

package events

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"minikv/e2e/harness"
	"minikv/e2e/internal/eventtest"
	"minikv/internal/ops"
	"minikv/internal/testutil/testenv"
)

const brokerPassword = "broker-t0ps3cret"

// These are the states of a flakyLink.
const (
	linkUp int32 = iota
	linkDown
	linkDropsResponses // closes the connection instead of forwarding a response
)

// flakyLink is a TCP proxy between the gateways and a notification target. It can simulate an
// outage, or drop the target's responses.
type flakyLink struct {
	address string
	state   atomic.Int32
	dropped atomic.Int32 // number of dropped responses
	open    sync.Map     // the open client connections, as keys of type net.Conn
}

// startLink starts a flakyLink to the given address. If tlsc is not nil, the link terminates TLS.
func startLink(t *testing.T, to string, tlsc *tls.Config) *flakyLink {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	if tlsc != nil {
		listener = tls.NewListener(listener, tlsc)
	}
	l := &flakyLink{address: listener.Addr().String()}
	t.Cleanup(func() { _ = listener.Close(); l.set(linkDown) })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go l.serve(client, to)
		}
	}()
	return l
}

func (l *flakyLink) serve(client net.Conn, to string) {
	l.open.Store(client, true)
	defer l.open.Delete(client)
	defer client.Close()
	if l.state.Load() == linkDown {
		return
	}
	server, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	go func() { _, _ = io.Copy(server, client); _ = server.Close() }()
	for buffer := make([]byte, 32<<10); ; {
		n, err := server.Read(buffer)
		if n > 0 && l.state.Load() == linkDropsResponses {
			l.dropped.Add(1)
			return
		}
		if _, failed := client.Write(buffer[:n]); err != nil || failed != nil {
			return
		}
	}
}

func (l *flakyLink) set(state int32) {
	l.state.Store(state)
	if state == linkDown {
		l.open.Range(func(conn, _ any) bool { _ = conn.(net.Conn).Close(); return true })
	}
}

// startBroker starts a program, and waits until it listens on address. The program runs until kill
// is called or the test ends.
func startBroker(t *testing.T, address string, env []string, program string, args ...string) (kill func()) {
	log, err := os.CreateTemp(t.TempDir(), "log")
	require.NoError(t, err)
	defer log.Close()
	cmd := exec.Command(program, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(env, "PATH="+os.Getenv("PATH")), log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	require.NoError(t, cmd.Start())
	kill = sync.OnceFunc(func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL); _ = cmd.Wait() })
	t.Cleanup(kill)
	harness.Eventually(t, 4*time.Minute, program+" listens", func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			text, _ := os.ReadFile(log.Name())
			return fmt.Errorf("%w; its log:\n%s", err, text)
		}
		return conn.Close()
	})
	return kill
}

// startRabbitMQ starts Debian's RabbitMQ with a private epmd (the Erlang port mapper), and returns
// its AMQP address. Both listen only on loopback.
func startRabbitMQ(t *testing.T) (address string) {
	// Debian's rabbitmq-server in PATH is a wrapper that switches to another user, so prefer the real
	// script.
	server, dir := testenv.Need(t, "rabbitmq-server", "/usr/lib/rabbitmq/bin/rabbitmq-server"), t.TempDir()
	port := func(address string) string { return address[strings.IndexByte(address, ':')+1:] }
	address, epmd := harness.FreePort(t), harness.FreePort(t)
	for name, text := range map[string]string{
		"rabbitmq.conf": fmt.Sprintf("listeners.tcp.1 = %s\ndistribution.listener.interface = 127.0.0.1\ndefault_user = minikv\ndefault_pass = %s\n", address, brokerPassword),
		"plugins":       "[].", "env": "",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	env := []string{
		"HOME=" + dir, "LANG=C.UTF-8", "ERL_EPMD_ADDRESS=127.0.0.1", "ERL_EPMD_PORT=" + port(epmd), "ERL_CRASH_DUMP_SECONDS=0",
		"ERL_AFLAGS=-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=+S 1 +Q 4096",
		"RABBITMQ_NODENAME=minikv@localhost", "RABBITMQ_DIST_PORT=" + port(harness.FreePort(t)), "RABBITMQ_LOGS=-",
		"RABBITMQ_CONFIG_FILE=" + dir + "/rabbitmq.conf", "RABBITMQ_CONF_ENV_FILE=" + dir + "/env", "RABBITMQ_ENABLED_PLUGINS_FILE=" + dir + "/plugins",
		"RABBITMQ_MNESIA_BASE=" + dir + "/data", "RABBITMQ_LOG_BASE=" + dir + "/log",
	}
	startBroker(t, epmd, env, testenv.Need(t, "epmd"))
	startBroker(t, address, env, server)
	return address
}

// writeCertificates creates a directory with a self-signed certificate, CAs/ca.crt, and its key,
// key.pem. It also returns TLS configurations for servers and clients, which both use that
// certificate.
func writeCertificates(t *testing.T) (dir string, server, client *tls.Config) {
	s := httptest.NewTLSServer(nil)
	s.Close()
	dir, pair := t.TempDir(), s.TLS.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	require.NoError(t, err)
	require.NoError(t, errors.Join(os.Mkdir(dir+"/CAs", 0o700),
		os.WriteFile(dir+"/CAs/ca.crt", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]}), 0o600),
		os.WriteFile(dir+"/key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600)))
	roots := x509.NewCertPool()
	roots.AddCert(s.Certificate())
	both := []tls.Certificate{pair}
	return dir, &tls.Config{Certificates: both, ClientAuth: tls.RequireAnyClientCert}, &tls.Config{Certificates: both, RootCAs: roots}
}

// eventWriters writes and deletes keys through all gateways, and records the acknowledged writes.
type eventWriters struct {
	// count is the number of acknowledged writes.
	count atomic.Int64
	// acked maps each key to the sizes of its acknowledged writes, in order. Each write of a key has a
	// different size, which identifies its event.
	acked sync.Map
	stop  func()
}

func startEventWriters(t *testing.T, f *harness.Fleet, bucket string) *eventWriters {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	w := &eventWriters{stop: func() { cancel(); running.Wait() }}
	t.Cleanup(w.stop)
	for i, g := range f.Gateways() {
		c := g.AWS(func(o *s3.Options) { o.Retryer = aws.NopRetryer{} })
		running.Go(func() {
			sizes := map[string][]int{}
			for size := 1; ctx.Err() == nil; size++ {
				// Several consecutive writes go to the same key, so that reordered events would be noticed.
				key := fmt.Sprintf("key-%d-%d", i, size/4%3)
				if harness.PutKey(ctx, c, bucket, key, make([]byte, size)) == nil {
					sizes[key] = append(sizes[key], size)
					w.count.Add(1)
				}
				if size%4 == 3 {
					// The result is ignored, because a delete event has no size by which the test could identify
					// it.
					_, _ = c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &bucket, Key: &key})
					harness.Pause(ctx, 500*time.Millisecond)
				}
			}
			for key, all := range sizes {
				w.acked.Store(key, all)
			}
		})
	}
	return w
}

// awaitMore waits until 30 more writes have been acknowledged.
func (w *eventWriters) awaitMore(t *testing.T) {
	t.Helper()
	want := w.count.Load() + 30
	harness.Eventually(t, 2*time.Minute, "writes go on", func() error {
		if w.count.Load() < want {
			return errors.New("too few")
		}
		return nil
	})
}

// firstDeliveries returns the sequencers of all events in b. Ignoring repeated deliveries, it
// checks that the events of each key arrived in order, and that no acknowledged write is missing.
func (w *eventWriters) firstDeliveries(t *testing.T, target string, b *eventtest.Inbox) map[string]bool {
	seen, last, sizes, repeated := map[string]bool{}, map[string]string{}, map[string][]int{}, 0
	for _, m := range b.Messages() {
		if len(m.Records) == 0 {
			continue
		}
		o := m.Records[0].S3.Object
		if seen[o.Sequencer] {
			repeated++
			continue
		}
		require.Greater(t, o.Sequencer, last[o.Key], "%s: the order of %s", target, o.Key)
		seen[o.Sequencer], last[o.Key], sizes[o.Key] = true, o.Sequencer, append(sizes[o.Key], o.Size)
	}
	w.acked.Range(func(key, all any) bool {
		acked := all.([]int)
		require.Equal(t, acked, slices.DeleteFunc(sizes[key.(string)], func(size int) bool { return !slices.Contains(acked, size) }), "%s: %s", target, key)
		return true
	})
	t.Logf("%s: %d events, %d repetitions", target, len(seen), repeated)
	return seen
}

// TestBrokersReceiveEveryEvent checks at-least-once, ordered delivery (I18) to all five types of
// notification targets together, with TLS and passwords. During the test, acknowledgments are lost,
// the targets go down and nodes are killed.
func TestBrokersReceiveEveryEvent(t *testing.T) {
	t.Parallel()
	brokers, ctx := testenv.Need(t, "brokers"), t.Context()
	certs, serverTLS, clientTLS := writeCertificates(t)
	cert, key := certs+"/CAs/ca.crt", certs+"/key.pem"
	hook, hookServer := eventtest.StartWebhook(t)
	queue, queueServer := eventtest.StartSQS(t)
	natsAddress, kafkaAddress, rabbitAddress := harness.FreePort(t), harness.FreePort(t), startRabbitMQ(t)
	links := map[string]*flakyLink{
		"webhook": startLink(t, hookServer.Listener.Addr().String(), serverTLS), "sqs": startLink(t, queueServer.Listener.Addr().String(), nil),
		"nats": startLink(t, natsAddress, nil), "kafka": startLink(t, kafkaAddress, serverTLS), "amqp": startLink(t, rabbitAddress, serverTLS),
	}
	natsConfig := harness.WriteConfig(t, fmt.Sprintf("listen: %q\njetstream {store_dir: %q}\ntls {cert_file: %q, key_file: %q}\nauthorization {token: %q}\n",
		natsAddress, t.TempDir(), cert, key, brokerPassword))
	killNATS := startBroker(t, natsAddress, nil, brokers, "nats", natsConfig)
	startBroker(t, kafkaAddress, nil, brokers, "kafka", kafkaAddress, links["kafka"].address, "events", "minikv", brokerPassword)

	env := map[string]string{"MINIO_CERTS_DIR": certs, "MINIKV_REACH_ALLOW": "127.0.0.1"}
	for pair := range strings.FieldsSeq(strings.NewReplacer("$CERT", cert, "$KEY", key, "$PASSWORD", brokerPassword).Replace(`
		NATS_ENABLE=on NATS_ADDRESS=` + links["nats"].address + ` NATS_SUBJECT=events NATS_JETSTREAM=on NATS_TLS=on NATS_TOKEN=$PASSWORD
		NATS_ENABLE_CORE=on NATS_ADDRESS_CORE=` + natsAddress + ` NATS_SUBJECT_CORE=core NATS_TOKEN_CORE=$PASSWORD
		NATS_ENABLE_WRONG=on NATS_ADDRESS_WRONG=` + natsAddress + ` NATS_SUBJECT_WRONG=core NATS_TOKEN_WRONG=wrong-t0ps3cret
		KAFKA_ENABLE=on KAFKA_BROKERS=` + links["kafka"].address + ` KAFKA_TOPIC=events KAFKA_TLS=on KAFKA_CLIENT_TLS_CERT=$CERT KAFKA_CLIENT_TLS_KEY=$KEY
		KAFKA_SASL=on KAFKA_SASL_MECHANISM=sha512 KAFKA_SASL_USERNAME=minikv KAFKA_SASL_PASSWORD=$PASSWORD KAFKA_PRODUCER_COMPRESSION_CODEC=snappy
		AMQP_ENABLE=on AMQP_URL=amqps://minikv:$PASSWORD@` + links["amqp"].address + `?certfile=$CERT&keyfile=$KEY
		AMQP_EXCHANGE=events AMQP_EXCHANGE_TYPE=direct AMQP_ROUTING_KEY=objects AMQP_DURABLE=on
		AMQP_ENABLE_WRONG=on AMQP_URL_WRONG=amqp://minikv:$PASSWORD@` + rabbitAddress + ` AMQP_EXCHANGE_WRONG=missing`)) {
		name, value, _ := strings.Cut(pair, "=")
		env["MINIO_NOTIFY_"+name] = value
	}
	env["MINIKV_NOTIFY_TARGETS"] = fmt.Sprintf(`[{name: hook, type: webhook, url: "https://%s/t0ps3cret", token: %s, ca_file: %q, cert_file: %[3]q, key_file: %q},
		{name: queue, type: sqs, url: "http://%s", %s}]`, links["webhook"].address, eventtest.HookToken, cert, key, links["sqs"].address+eventtest.SQSPath, eventtest.SQSKeys)
	f := harness.StartFleet(t, harness.Plan{Nodes: 3, Change: func(_ string, o *harness.Options) { maps.Copy(o.Env, env) }})
	first := f.Nodes["n1"]
	requireTest := func(target, want string) {
		t.Helper()
		harness.Eventually(t, time.Minute, "the test of "+target+" says "+want, func() error {
			ran := first.Ask(t, "notify", "test", target)
			assert.NotContains(t, ran.Out+ran.Err, "t0ps3cret")
			if strings.Count(ran.Out, want) != 3 {
				return fmt.Errorf("%+v", ran)
			}
			return nil
		})
	}

	// A message that the broker would not store in any stream or queue does not count as delivered.
	requireTest("_:nats", "no JetStream stream")
	requireTest("_:amqp", "no queue is bound")
	requireTest("WRONG:amqp", "no exchange 'missing'")
	requireTest("WRONG:nats", "Authorization Violation")
	requireTest("CORE", "delivered")
	nc, err := nats.Connect(natsAddress, nats.Token(brokerPassword), nats.Secure(clientTLS), nats.MaxReconnects(-1))
	require.NoError(t, err)
	defer nc.Close()
	js, err := jetstream.New(nc)
	require.NoError(t, err)
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "events", Subjects: []string{"events"}})
	require.NoError(t, err)
	rabbit, err := amqp.DialConfig("amqp://minikv:"+brokerPassword+"@"+rabbitAddress, amqp.Config{Heartbeat: time.Minute})
	require.NoError(t, err)
	defer rabbit.Close()
	channel, err := rabbit.Channel()
	require.NoError(t, err)
	_, err = channel.QueueDeclare("events", true, false, false, false, nil)
	require.NoError(t, errors.Join(err, channel.QueueBind("events", "objects", "events", false, nil)))

	bucket, c := first.Bucket(t), first.AWS(harness.Retries)
	require.NoError(t, eventtest.PutRules(t, c, bucket, false, eventtest.QueueRule(eventtest.QueueARN("queue"), createAndRemoveEvents, ""), eventtest.QueueRule("arn:minio:sqs::hook:webhook", createAndRemoveEvents, ""),
		eventtest.QueueRule("arn:minio:sqs::_:nats", createAndRemoveEvents, ""), eventtest.QueueRule("arn:minio:sqs::_:kafka", createAndRemoveEvents, ""), eventtest.QueueRule("arn:minio:sqs::_:amqp", createAndRemoveEvents, "")))
	writers := startEventWriters(t, f, bucket)
	setLinks := func(state int32) {
		for _, l := range links {
			l.set(state)
		}
	}
	awaitAll := func(at *harness.Node, what string, ok func(ops.BucketWorker) bool) []ops.BucketWorker {
		t.Helper()
		return awaitWorkers(t, at, what, func(all []ops.BucketWorker) bool {
			return len(all) == len(links) && !slices.ContainsFunc(all, func(w ops.BucketWorker) bool { return !ok(w) })
		})
	}
	works := func(w ops.BucketWorker) bool { return w.Node != "" && w.Error == "" && w.LagSeconds < 5 }
	fails := func(w ops.BucketWorker) bool { return w.Error != "" && w.LagChanges > 0 }
	writers.awaitMore(t)
	awaitAll(first, "all targets get events", works)

	setLinks(linkDropsResponses)
	harness.Eventually(t, time.Minute, "each target's answer is lost", func() error {
		for name, l := range links {
			if l.dropped.Load() == 0 {
				return errors.New(name)
			}
		}
		return nil
	})
	setLinks(linkUp)
	f.Leader().Restart()
	writers.awaitMore(t)

	// The targets are down while the leader is killed again. Writes must not wait for the targets.
	setLinks(linkDown)
	killNATS()
	awaitAll(first, "the outage shows", fails)
	f.Leader().Restart()
	writers.awaitMore(t)
	startBroker(t, natsAddress, nil, brokers, "nats", natsConfig)
	setLinks(linkUp)

	// A gateway that runs notification workers is killed and not restarted.
	dead := f.Nodes[awaitAll(first, "the targets catch up", works)[0].Node]
	dead.Kill()
	alive := slices.DeleteFunc(f.Gateways(), func(n *harness.Node) bool { return n == dead })[0]
	awaitAll(alive, "other gateways take over", func(w ops.BucketWorker) bool { return works(w) && w.Node != dead.Name })

	// The bucket is deleted while it has undelivered events.
	setLinks(linkDown)
	writers.awaitMore(t)
	writers.stop()
	c = alive.AWS(harness.Retries)
	// Retry, because a canceled write may still take effect and keep the bucket from being empty.
	harness.Eventually(t, time.Minute, "the bucket is deleted", func() error {
		for _, key := range harness.ListKeys(t, c, bucket) {
			_, _ = c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &bucket, Key: &key})
		}
		_, err := c.DeleteBucket(ctx, &s3.DeleteBucketInput{Bucket: &bucket})
		return err
	})
	setLinks(linkUp)
	awaitWorkers(t, alive, "everything is delivered", func(all []ops.BucketWorker) bool {
		return !slices.ContainsFunc(all, func(w ops.BucketWorker) bool { return w.LagChanges+w.Lost > 0 })
	})

	inboxes := map[string]*eventtest.Inbox{"sqs": queue, "nats": {T: t}, "kafka": {T: t}, "amqp": {T: t}}
	harness.Eventually(t, time.Minute, "NATS answers", func() error { _, err := stream.Info(ctx); return err })
	for n := range stream.CachedInfo().State.LastSeq {
		m, err := stream.GetMsg(ctx, n+1)
		require.NoError(t, err)
		inboxes["nats"].Add(m.Data)
	}
	for {
		m, ok, err := channel.Get("events", true)
		require.NoError(t, err)
		if !ok {
			break
		}
		require.Equal(t, []any{amqp.Persistent, bucket}, []any{m.DeliveryMode, m.Headers["minio-bucket"]})
		inboxes["amqp"].Add(m.Body)
	}
	want := writers.firstDeliveries(t, "webhook", hook)
	kafka, err := kgo.NewClient(kgo.SeedBrokers(links["kafka"].address), kgo.DialTLSConfig(clientTLS), kgo.ConsumeTopics("events"),
		kgo.SASL(scram.Auth{User: "minikv", Pass: brokerPassword}.AsSha512Mechanism()))
	require.NoError(t, err)
	defer kafka.Close()
	polling, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for missing := maps.Clone(want); len(missing) > 0 && polling.Err() == nil; {
		kafka.PollFetches(polling).EachRecord(func(r *kgo.Record) {
			inboxes["kafka"].Add(r.Value)
			m := inboxes["kafka"].All[len(inboxes["kafka"].All)-1]
			require.Equal(t, m.Key, string(r.Key))
			delete(missing, m.Records[0].S3.Object.Sequencer)
		})
	}
	for target, b := range inboxes {
		require.Equal(t, want, writers.firstDeliveries(t, target, b), target)
	}
	for _, n := range f.Nodes {
		require.NotContains(t, n.Log(), "t0ps3cret")
	}
}

// TestBrokersWithAndWithoutTLS sends a test event to each type of target, in plaintext and over
// TLS. Delivery must fail if the server's certificate cannot be verified, or if the target requires
// TLS and the server does not offer it.
func TestBrokersWithAndWithoutTLS(t *testing.T) {
	t.Parallel()
	brokers := testenv.Need(t, "brokers")
	certs, serverTLS, _ := writeCertificates(t)
	serverTLS.ClientAuth = tls.NoClientCert
	_, hook := eventtest.StartWebhook(t)
	_, queue := eventtest.StartSQS(t)
	addresses := map[string]string{"hook": hook.Listener.Addr().String(), "queue": queue.Listener.Addr().String(), "rabbit": startRabbitMQ(t)}
	for _, name := range []string{"hook", "queue", "rabbit"} {
		addresses[name+"-tls"] = startLink(t, addresses[name], serverTLS).address
	}
	withTLS := fmt.Sprintf("tls {cert_file: %q, key_file: %q}\n", certs+"/CAs/ca.crt", certs+"/key.pem")
	for name, config := range map[string]string{"nats": "", "nats-tls": withTLS, "nats-either": withTLS + "allow_non_tls: true\n"} {
		addresses[name] = harness.FreePort(t)
		startBroker(t, addresses[name], nil, brokers, "nats", harness.WriteConfig(t, fmt.Sprintf("listen: %q\n%s", addresses[name], config)))
	}
	addresses["kafka"] = harness.FreePort(t)
	startBroker(t, addresses["kafka"], nil, brokers, "kafka", addresses["kafka"], addresses["kafka"], "events", "minikv", brokerPassword)
	behind := harness.FreePort(t)
	addresses["kafka-tls"] = startLink(t, behind, serverTLS).address
	startBroker(t, behind, nil, brokers, "kafka", behind, addresses["kafka-tls"], "events", "minikv", brokerPassword)
	addresses["nobody"] = harness.FreePort(t)

	const (
		webhook = "type: webhook, token: " + eventtest.HookToken + ", "
		sqs     = "type: sqs, " + eventtest.SQSKeys + ", "
		nats    = "type: nats, subject: events, jetstream: false, "
		kafka   = "type: kafka, topic: events, sasl: scram-sha-512, username: minikv, password: " + brokerPassword + ", "
		rabbit  = "type: amqp, routing_key: events, drop_unroutable: true, "
		user    = "minikv:" + brokerPassword + "@"
		unknown = "unknown authority"
	)
	trust := ", ca_file: " + certs + "/CAs"
	cases := []struct{ target, failure string }{
		{webhook + `url: "http://${hook}"`, ""},
		{webhook + `url: "https://${hook-tls}"` + trust, ""},
		{webhook + `url: "https://${hook-tls}"`, unknown},
		{sqs + `url: "http://${queue}` + eventtest.SQSPath + `"`, ""},
		{sqs + `url: "https://${queue-tls}` + eventtest.SQSPath + `"` + trust, ""},
		{sqs + `url: "https://${queue-tls}` + eventtest.SQSPath + `"`, unknown},
		{nats + `servers: "${nats}"`, ""},
		// Setting ca_file implies tls: true.
		{nats + `servers: "${nats}"` + trust, "the server does not offer it"},
		{nats + `servers: "${nats}", tls: false` + trust, ""},
		{nats + `servers: ["${nats}", "${nobody}"]`, ""},
		{nats + `servers: "${nats}", tls: true`, "the server does not offer it"},
		{nats + `servers: "tls://${nats}"`, "the server does not offer it"},
		{nats + `servers: "${nats-tls}"` + trust, ""},
		{nats + `servers: "${nats-tls}", tls: true` + trust, ""},
		{nats + `servers: "${nats-tls}"`, unknown},
		{nats + `servers: "${nats-either}"` + trust, ""},
		{nats + `servers: "${nats-either}", tls: true`, unknown},
		{kafka + `servers: "${kafka}"`, ""},
		{kafka + `servers: "${kafka-tls}", tls: true` + trust, ""},
		{kafka + `servers: "${kafka-tls}", tls: true`, unknown},
		{rabbit + `url: "amqp://` + user + `${rabbit}"`, ""},
		{rabbit + `url: "amqps://` + user + `${rabbit-tls}"` + trust, ""},
		{rabbit + `url: "amqps://` + user + `${rabbit-tls}"`, unknown},
	}
	var targets string
	for i, c := range cases {
		targets += fmt.Sprintf("- {name: t%d, %s}\n", i, os.Expand(c.target, func(name string) string { return addresses[name] }))
	}
	n := harness.Start(t, harness.Options{Env: map[string]string{"MINIKV_NOTIFY_TARGETS": targets, "MINIKV_REACH_ALLOW": "127.0.0.1"}})
	for i, c := range cases {
		var a ops.NotifyTestAnswer
		require.NoError(t, n.Operate(ops.NotifyTest.Name, ops.NotifyTestRequest{Target: fmt.Sprint("t", i)}, &a))
		assert.Contains(t, a.Results[0].Error, c.failure, c.target)
		assert.Equal(t, c.failure == "", a.Results[0].Error == "", "%s: %s", c.target, a.Results[0].Error)
	}
}
