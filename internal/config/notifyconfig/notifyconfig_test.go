package notifyconfig

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func variables(text string) (all []string) {
	for pair := range strings.FieldsSeq(text) {
		all = append(all, MinIOPrefix+pair)
	}
	return all
}

func TestFromMinIO(t *testing.T) {
	targets, warnings := FromMinIO(variables(`WEBHOOK_ENABLE=on WEBHOOK_ENDPOINT=http://hook/a WEBHOOK_COMMENT=x
		NATS_ENABLE_my_id=on NATS_ADDRESS_my_id=a:1 NATS_SUBJECT_my_id=s NATS_TLS_my_id=on NATS_TLS_SKIP_VERIFY_my_id=on NATS_PING_INTERVAL_my_id=5
		KAFKA_ENABLE_USERNAME=on KAFKA_BROKERS_USERNAME=a:1,b:2 KAFKA_TOPIC_USERNAME=t KAFKA_SASL_USERNAME=on KAFKA_SASL_USERNAME_USERNAME=u
		KAFKA_SASL_PASSWORD_USERNAME=p KAFKA_SASL_MECHANISM_USERNAME=sha256
		AMQP_ENABLE=on AMQP_URL=amqp://u:p@a AMQP_EXCHANGE=e AMQP_EXCHANGE_TYPE=fanout AMQP_MANDATORY=off AMQP_DELIVERY_MODE=1 AMQP_PUBLISHING_CONFIRMS=on
		WEBHOOK_ENABLE_unused=off WEBHOOK_ENDPOINT_empty=`))
	require.Empty(t, warnings)
	want := []Target{
		{Name: "USERNAME", Type: Kafka, Servers: []string{"a:1", "b:2"}, Topic: "t", SASL: "scram-sha-256", Username: "u", Password: "p"},
		{Name: "_", Type: AMQP, URL: "amqp://u:p@a", Exchange: "e", ExchangeType: "fanout", DropUnroutable: true, Transient: true},
		{Name: "_", Type: Webhook, URL: "http://hook/a"},
		{Name: "my_id", Type: NATS, Servers: []string{"a:1"}, Subject: "s", TLS: true, SkipVerify: true, PingInterval: 5 * time.Second},
	}
	for i := range want {
		want[i].Format, want[i].FromMinIO = FormatMinIO, true
	}
	require.Equal(t, want, targets)
}

func TestVariablesWithoutEffectAreNamed(t *testing.T) {
	const hook, kafka = "WEBHOOK_ENABLE=on WEBHOOK_ENDPOINT=http://a ", "KAFKA_ENABLE=on KAFKA_BROKERS=a:1 KAFKA_TOPIC=t "
	for text, want := range map[string]struct {
		targets int
		named   string
	}{
		hook + "WEBHOOK_QUEUE_DIR=/q":                           {1, "WEBHOOK_QUEUE_DIR"},
		hook + "WEBHOOK_AUTHTOKEN=s3cret":                       {1, "WEBHOOK_AUTHTOKEN"},
		hook + "WEBHOOK_AUTH_TOKEN_other=s3cret":                {1, "WEBHOOK_AUTH_TOKEN_other"},
		hook + "WEBHOOK_CLIENT_CERT=/c":                         {0, "WEBHOOK_CLIENT_KEY"},
		kafka + "KAFKA_SASL_PASSWORD=s3cret":                    {1, "KAFKA_SASL_PASSWORD"},
		kafka + "KAFKA_SASL=on KAFKA_SASL_MECHANISM=gssapi":     {0, "KAFKA_SASL_MECHANISM"},
		kafka + "KAFKA_TLS=maybe":                               {0, "KAFKA_TLS"},
		"WEBHOOK_ENABLE=sure":                                   {0, "WEBHOOK_ENABLE"},
		"WEBHOOK_ENABLE=on":                                     {0, "WEBHOOK_ENDPOINT"},
		"AMQP_ENABLE=on AMQP_URL=amqp://u:12/s3cret@a":          {0, "AMQP_URL"},
		"NATS_ENABLE=on NATS_STREAMING=on":                      {0, "NATS_STREAMING"},
		"POSTGRES_ENABLE=on POSTGRES_CONNECTION_STRING=s3cret ": {0, "POSTGRES_CONNECTION_STRING"},
	} {
		targets, warnings := FromMinIO(variables(text))
		require.Len(t, targets, want.targets, text)
		require.Len(t, warnings, 1, text)
		require.Contains(t, warnings[0], MinIOPrefix+want.named)
		require.NotContains(t, warnings[0], "s3cret")
	}
}

func TestAddressesHaveNoSecrets(t *testing.T) {
	for want, target := range map[string]Target{
		"https://hook:8443":     {Type: Webhook, URL: "https://u:s3cret@hook:8443/s3cret?s3cret"},
		"amqps://rabbit/vhost":  {Type: AMQP, URL: "amqps://u:s3cret@rabbit/vhost?s3cret"},
		"nats://a:1,nats://b:2": {Type: NATS, Servers: []string{"nats://s3cret@a:1", "u:s3cret@b:2"}},
	} {
		require.Equal(t, want, target.Address())
		require.Contains(t, target.Secrets(), "s3cret")
	}
}

func TestParseMinIOCommand(t *testing.T) {
	c, ok := ParseMinIOCommand(`notify_webhook:1 endpoint="http://a/?b=c" queue_limit=0 auth_token=Bearer a b=c`)
	require.True(t, ok)
	require.Equal(t, append(variables("WEBHOOK_ENABLE_1=on WEBHOOK_ENDPOINT_1=http://a/?b=c"), MinIOPrefix+"WEBHOOK_AUTH_TOKEN_1=Bearer a b=c"), c.Variables)
	_, ok = ParseMinIOCommand("audit_webhook endpoint=http://a")
	require.False(t, ok)
}

// FuzzMinIO checks that the variables of a command define at most one target, which has the
// command's ID and an address.
func FuzzMinIO(f *testing.F) {
	f.Add(`notify_webhook:1 endpoint="http://a/?b=c" auth_token=x`)
	f.Add(`notify_kafka brokers=a:1,b:2 topic=t sasl=on sasl_username=u sasl_password=p compression_codec=zstd`)
	f.Add(`notify_nats:a_b address=u:p@a:1 subject=s tls=on`)
	f.Add(`notify_amqp url=amqp://u:p@a/v exchange=e enable=off`)
	f.Fuzz(func(t *testing.T, line string) {
		c, _ := ParseMinIOCommand(line)
		targets, _ := FromMinIO(c.Variables)
		require.LessOrEqual(t, len(targets), 1)
		for _, target := range targets {
			require.Equal(t, c.ID+":"+c.Type, target.ID())
			require.NotEmpty(t, target.Address())
			require.NotContains(t, target.Secrets(), "")
		}
		FromMinIO(variables(line))
	})
}

func TestKeepsReportsWhetherACommandLeavesATargetUnchanged(t *testing.T) {
	targets, warnings := FromMinIO(variables(`WEBHOOK_ENABLE=on WEBHOOK_ENDPOINT=http://h/ WEBHOOK_AUTH_TOKEN=t
		KAFKA_ENABLE=on KAFKA_BROKERS=k:9092 KAFKA_TOPIC=t KAFKA_SASL=on KAFKA_SASL_MECHANISM=sha512 KAFKA_SASL_USERNAME=u KAFKA_SASL_PASSWORD=p
		AMQP_ENABLE=on AMQP_URL=amqp://a/ AMQP_ROUTING_KEY=r AMQP_MANDATORY=off AMQP_DELIVERY_MODE=1`))
	require.Empty(t, warnings)
	for line, keeps := range map[string]bool{
		"notify_webhook enable=on": true, "notify_webhook endpoint=http://h/ queue_limit=0": true, "notify_kafka brokers=k:9092": true, "notify_amqp routing_key=r": true,
		"notify_webhook enable=off": false, "notify_webhook auth_token=u": false, "notify_kafka sasl=off": false, "notify_amqp mandatory=on": false,
	} {
		c, _ := ParseMinIOCommand(line)
		require.Equal(t, keeps, c.Keeps(targets[slices.IndexFunc(targets, func(t Target) bool { return t.Type == c.Type })]), line)
	}
}
