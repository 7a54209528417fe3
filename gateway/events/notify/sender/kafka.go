package sender

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"minikv/internal/config/notifyconfig"
)

// kafka produces records with acks=all. A record's key is BUCKET/KEY, so all events of an object go
// to the same partition.
type kafka struct{ client *kgo.Client }

var kafkaCodecs = map[string]kgo.CompressionCodec{
	"gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

func openKafka(ctx context.Context, t *notifyconfig.Target, dial dialer) (connection, error) {
	codecs := []kgo.CompressionCodec{kgo.NoCompression()}
	if codec, ok := kafkaCodecs[t.Compression]; ok {
		if t.CompressionLevel != 0 {
			codec = codec.WithLevel(t.CompressionLevel)
		}
		// Old brokers do not support zstd, so no compression is the fallback.
		codecs = []kgo.CompressionCodec{codec, kgo.NoCompression()}
	}
	if t.TLS {
		tlsc, err := tlsConfig(t)
		if err != nil {
			return nil, err
		}
		dial = dial.withTLS(tlsc)
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(t.Servers...), kgo.Dialer(dial), kgo.ClientID(clientName), kgo.DisableClientMetrics(),
		kgo.DefaultProduceTopic(t.Topic), kgo.AllowAutoTopicCreation(), kgo.ProducerBatchCompression(codecs...),
		kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerLinger(0), kgo.MetadataMinAge(time.Second),
		// The caller has at most one record per key in flight, and retries it itself. Idempotent writes
		// would add nothing, and they need a separate permission on older clusters.
		kgo.DisableIdempotentWrite(), kgo.RecordRetries(3), kgo.RequestRetries(1),
	}
	switch user := (scram.Auth{User: t.Username, Pass: t.Password}); t.SASL {
	case "plain":
		options = append(options, kgo.SASL(plain.Auth{User: t.Username, Pass: t.Password}.AsMechanism()))
	case "scram-sha-256":
		options = append(options, kgo.SASL(user.AsSha256Mechanism()))
	case "scram-sha-512":
		options = append(options, kgo.SASL(user.AsSha512Mechanism()))
	}
	if t.Version != "" {
		versions := kversion.FromString(t.Version)
		if versions == nil {
			return nil, fmt.Errorf("the Kafka version %s is unknown; without one, it is negotiated with the broker", t.Version)
		}
		options = append(options, kgo.MaxVersions(versions))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return nil, err
	}
	// Ping reports the cause of a connection failure, whereas producing a record would only time out.
	if err := client.Ping(ctx); err != nil {
		client.Close()
		return nil, err
	}
	return kafka{client}, nil
}

func (dial dialer) withTLS(c *tls.Config) dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, connectTimeout)
		defer cancel()
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		c := c.Clone()
		c.ServerName, _, _ = net.SplitHostPort(address) // cannot fail, because dial has parsed the address
		secure := tls.Client(conn, c)
		if err := secure.HandshakeContext(ctx); err != nil {
			_ = conn.Close()
			return nil, err
		}
		return secure, nil
	}
}

func (k kafka) broken() bool { return false } // the client reconnects automatically
func (k kafka) close()       { k.client.Close() }

func (k kafka) send(ctx context.Context, m *Message) error {
	done := make(chan error, 1)
	k.client.Produce(ctx, &kgo.Record{Key: []byte(m.Bucket + "/" + m.Key), Value: m.Body}, func(_ *kgo.Record, err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
