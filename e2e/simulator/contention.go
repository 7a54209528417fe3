package simulator

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awscredentials "github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"minikv/e2e/history"
	"minikv/e2e/history/leases"
	"minikv/e2e/history/s3store"
)

// restBucket is the bucket that the REST API serves by default; see pickRESTBucket.
const restBucket = "minikv"

// sharedKeyRun is a workload in which several clients read and write the same few keys, through S3
// and through batches of the REST API. Porcupine checks that its history is linearizable (I2 to
// I5).
type sharedKeyRun struct {
	load     history.Workload
	recorder *history.Recorder
	leases   leases.History // of other clients, which compete for a lock
}

// runSharedKeys runs clients that share keys until ctx is done, and returns their recorded history.
func (s *sim) runSharedKeys(ctx context.Context, seed uint64) *sharedKeyRun {
	c := &sharedKeyRun{load: history.Workload{
		Seed: seed, Prefix: fmt.Sprintf("%x/", seed), SizeMax: 150_000, Ops: 40, Pause: 2 * time.Second, Timeout: 5 * time.Second, UnknownMax: 6,
		ReadBack: true,
	}}
	var keys []string
	for i := range 4 {
		keys = append(keys, fmt.Sprint(c.load.Prefix, "k", i))
	}
	c.recorder = history.NewRecorder(keys, nil)
	var stores []history.Store
	var gateways []leases.Gateway
	for i := range 4 {
		all := s.home.all()
		stores = append(stores, s.historyStoreAt(all[i%len(all)]))
		gateways = append(gateways, leases.Gateway{HTTP: s.http, URL: all[i%len(all)].restURL()})
	}
	locking := leases.Workload{
		Seed: seed, Bucket: restBucket, Prefix: "leases/" + c.load.Prefix, Pause: 600 * time.Millisecond, Timeout: c.load.Timeout,
		AccessKey: root.accessKey, SecretKey: root.secretKey,
	}
	var clients sync.WaitGroup
	clients.Go(func() { c.leases = locking.Run(ctx, gateways[:2]) })
	c.load.Run(ctx, c.recorder, stores)
	clients.Wait()
	return c
}

func (s *sim) historyStoreAt(m *machine) history.Store {
	client := s3.New(s3.Options{
		Region: "us-east-1", BaseEndpoint: aws.String(m.s3URL()), UsePathStyle: true, HTTPClient: s.http, Retryer: aws.NopRetryer{},
		Credentials: awscredentials.NewStaticCredentialsProvider(root.accessKey, root.secretKey, ""),
	})
	return &s3store.Store{
		S3: client, HTTP: s.http, REST: m.restURL(), Bucket: restBucket,
		AccessKey: root.accessKey, SecretKey: root.secretKey, Clocks: s.clocksJump(), Surprise: s.failf,
	}
}

// checkSharedKeys reads all keys of c once more, and checks that the history is linearizable.
func (s *sim) checkSharedKeys(c *sharedKeyRun) {
	c.load.Settle(context.Background(), c.recorder, s.historyStoreAt(s.home.gateway()))
	h := c.recorder.History()
	s.must(history.Check(h, 0), "the clients that share keys")
	s.add("checked: operations for linearizability", len(h.Entries))
	s.must(c.leases.Check(!s.clocksJump()), "the clients that compete for a lock")
	s.add("checked: writes with revisions and leases", c.leases.Writes())
}
