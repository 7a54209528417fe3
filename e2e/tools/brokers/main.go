// Command brokers runs a NATS server or an in-memory Kafka broker for the tests of bucket
// notifications, until it is killed or an hour has passed. It is a separate module, so that other
// builds do not compile the brokers.
//
//	brokers nats CONFIG-FILE
//	brokers kafka LISTEN-ADDRESS ADVERTISED-ADDRESS TOPIC USER PASSWORD
package main

import (
	"errors"
	"log"
	"net"
	"os"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/twmb/franz-go/pkg/kfake"
)

func main() {
	err := errors.New("usage: brokers nats CONFIG-FILE | kafka LISTEN-ADDRESS ADVERTISED-ADDRESS TOPIC USER PASSWORD")
	switch args := os.Args[1:]; {
	case len(args) == 2 && args[0] == "nats":
		err = startNATS(args[1])
	case len(args) == 6 && args[0] == "kafka":
		err = startKafka(args[1], args[2], args[3], args[4], args[5])
	}
	if err != nil {
		log.Fatal(err)
	}
	time.Sleep(time.Hour) // longer than any test
}

func startNATS(file string) error {
	options, err := server.ProcessConfigFile(file)
	if err != nil {
		return err
	}
	s, err := server.NewServer(options)
	if err != nil {
		return err
	}
	s.ConfigureLogger()
	s.Start()
	return nil
}

// advertised is a listener that reports addr as its address, so that the Kafka broker directs its
// clients to a proxy.
type advertised struct {
	net.Listener
	addr net.Addr
}

func (l advertised) Addr() net.Addr { return l.addr }

func startKafka(listen, advertise, topic, user, password string) error {
	addr, err := net.ResolveTCPAddr("tcp", advertise)
	if err != nil {
		return err
	}
	_, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(4, topic), kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-512", user, password),
		kfake.ListenFn(func(string, string) (net.Listener, error) {
			l, err := net.Listen("tcp", listen)
			return advertised{l, addr}, err
		}))
	return err
}
