package sender

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"minikv/internal/config/notifyconfig"
)

// amqpChannelsMax limits the messages in flight on a connection. It allows one for each lane of a
// worker.
const amqpChannelsMax = 64

// amqpConnection publishes messages with publisher confirms. Each channel carries one message at a
// time, so a returned message or a channel exception always belongs to that message.
type amqpConnection struct {
	target *notifyconfig.Target
	conn   *amqp.Connection
	slots  chan struct{}
	idle   chan *amqpChannel
}

type amqpChannel struct {
	*amqp.Channel
	returned chan amqp.Return
	closed   chan *amqp.Error
}

func openAMQP(ctx context.Context, t *notifyconfig.Target, dial dialer) (connection, error) {
	uri, err := amqp.ParseURI(t.URL)
	if err != nil {
		return nil, errors.New("the URL is not a valid AMQP URL") // err is dropped because it contains the URL
	}
	// TLS files that are named in the URL's query override those of the target.
	files := *t
	files.CAFile = cmp.Or(uri.CACertFile, t.CAFile)
	files.CertFile = cmp.Or(uri.CertFile, t.CertFile)
	files.KeyFile = cmp.Or(uri.KeyFile, t.KeyFile)
	tlsc, err := tlsConfig(&files)
	if err != nil {
		return nil, err
	}
	tlsc.ServerName = uri.ServerName
	properties := amqp.NewConnectionProperties()
	properties.SetClientConnectionName(clientName)
	conn, err := amqp.DialConfig(t.URL, amqp.Config{Dial: dial.boundTo(ctx), TLSClientConfig: tlsc, Properties: properties})
	if err != nil {
		return nil, err
	}
	return &amqpConnection{t, conn, make(chan struct{}, amqpChannelsMax), make(chan *amqpChannel, amqpChannelsMax)}, nil
}

func (c *amqpConnection) broken() bool { return c.conn.IsClosed() }
func (c *amqpConnection) close()       { _ = c.conn.CloseDeadline(time.Now()) } // the socket is closed even if this fails

// channel returns an idle channel, or opens one.
func (c *amqpConnection) channel() (*amqpChannel, error) {
	select {
	case ch := <-c.idle:
		if !ch.IsClosed() {
			return ch, nil
		}
	default:
	}
	ch, err := c.conn.Channel()
	if err != nil {
		return nil, err
	}
	// If one of the following calls fails, the broker has closed the channel.
	if t := c.target; t.ExchangeType != "" {
		if err := ch.ExchangeDeclare(t.Exchange, t.ExchangeType, t.Durable, t.AutoDelete, t.Internal, false, nil); err != nil {
			return nil, err
		}
	}
	if err := ch.Confirm(false); err != nil {
		return nil, err
	}
	return &amqpChannel{ch, ch.NotifyReturn(make(chan amqp.Return, 1)), ch.NotifyClose(make(chan *amqp.Error, 1))}, nil
}

func (c *amqpConnection) send(ctx context.Context, m *Message) error {
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	ch, err := c.channel()
	if err != nil {
		return err
	}
	t := c.target
	p := amqp.Publishing{MessageId: m.ID, ContentType: "application/json", DeliveryMode: amqp.Persistent, Body: m.Body}
	if t.Transient {
		p.DeliveryMode = amqp.Transient
	}
	if t.Format == notifyconfig.FormatMinIO {
		p.Headers = amqp.Table{"minio-bucket": m.Bucket, "minio-event": m.Event}
	}
	confirm, err := ch.PublishWithDeferredConfirmWithContext(ctx, t.Exchange, t.RoutingKey, !t.DropUnroutable, false, p)
	if err != nil {
		return err
	}
	acknowledged, err := confirm.WaitContext(ctx)
	if err != nil {
		return err // ctx has ended, so the Sender closes the connection
	}
	select {
	// The broker returns an unroutable message before it sends the confirm.
	case r, open := <-ch.returned:
		if open {
			err = fmt.Errorf("the broker returned the message (%s): no queue is bound to the exchange %q for the routing key %q", r.ReplyText, t.Exchange, t.RoutingKey)
		}
	default:
	}
	if !acknowledged {
		err = errors.New("the broker did not accept the message")
		select {
		case why := <-ch.closed:
			if why != nil {
				err = why
			}
		default:
		}
	}
	// This send never blocks, because there are no more channels than slots.
	c.idle <- ch
	return err
}
