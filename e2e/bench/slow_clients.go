package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"minikv/internal/throttle"
)

// slowLoad is a row of -slow-clients. Its clients begin spread over slowRamp.
type slowLoad struct {
	method             string
	clients, perSecond int
	size               int           // of each object
	length             time.Duration // after which the clients hang up; 0 lets them finish
}

var slowLoads = []slowLoad{
	{method: http.MethodPut, clients: 200, perSecond: 64 << 10, size: 5 << 20},
	{method: http.MethodGet, clients: 2500, perSecond: 32 << 10, size: 32 << 20, length: 75 * time.Second},
}

const (
	slowRamp   = 10 * time.Second
	fastObject = 1 << 20
	fastEvery  = time.Second
)

// compareSlowClients runs each load on one new store after another, beside a fast client.
func (o *options) compareSlowClients(ctx context.Context, own []spec) error {
	specs, err := o.withPeers(own)
	if err != nil {
		return err
	}
	o.printSetup(ctx, specs)
	printHeader(os.Stdout, "Slow clients", "Load", "Store", "Failed", "Peak RSS, MiB", "Fast requests: failed", "Median ms", "Slowest ms")
	for _, load := range slowLoads {
		for _, of := range specs {
			if err := o.measureSlowLoad(ctx, load, of); err != nil {
				return fmt.Errorf("%s: %w", of.name, err)
			}
		}
	}
	return nil
}

func (o *options) measureSlowLoad(ctx context.Context, load slowLoad, of spec) error {
	stores, stop, err := o.startStores(ctx, []spec{of}, 1)
	defer stop()
	if err != nil {
		return err
	}
	bucket, data := stores[0].s3[0]+"/minikv/", randomBytes(load.size)
	put := func(key string, size int) error {
		q := signedRequest{method: http.MethodPut, url: bucket + key, body: bytes.NewReader(data[:size]), length: size}
		return sendSigned(ctx, http.DefaultClient, q, io.Discard)
	}
	if err := errors.Join(put("large", load.size), put("fast", fastObject)); err != nil {
		return err
	}
	running, end := context.WithCancel(ctx)
	defer end()
	failed := make(chan int64, 1)
	go func() {
		defer end()
		failed <- load.run(ctx, bucket, data)
	}()
	times, fastFailed := timeUntil(running, func() error {
		if load.method == http.MethodPut {
			return put("fast", fastObject)
		}
		return sendSigned(ctx, http.DefaultClient, signedRequest{method: http.MethodGet, url: bucket + "fast"}, io.Discard)
	})
	peak, err := statusMiB(stores[0].processes[0].Process.Pid, "VmHWM")
	if err := errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	ms := func(d time.Duration) string { return formatNumber(1000 * d.Seconds()) }
	title := fmt.Sprintf("%d %ss at %d KiB/s", load.clients, load.method, load.perSecond>>10)
	printRow(os.Stdout, title, of.name, fmt.Sprint(<-failed), formatNumber(peak), fmt.Sprint(fastFailed), ms(median(times)), ms(slices.Max(times)))
	return nil
}

// timeUntil repeats a request with pauses until ctx ends.
func timeUntil(ctx context.Context, request func() error) (times []time.Duration, failed int) {
	for {
		began := time.Now()
		if request() != nil {
			failed++
		}
		times = append(times, time.Since(began))
		if throttle.Sleep(ctx, fastEvery) != nil {
			return times, failed
		}
	}
}

// run returns the number of clients that got an error, or no data before they hung up.
func (l slowLoad) run(ctx context.Context, bucket string, data []byte) int64 {
	if l.length > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, l.length)
		defer cancel()
	}
	dialer := &net.Dialer{Control: l.limitBuffers}
	client := &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}}
	var failed atomic.Int64
	var clients sync.WaitGroup
	for i := range l.clients {
		clients.Go(func() {
			link := &slowLink{ctx: ctx, perSecond: l.perSecond, body: bytes.NewReader(data)}
			q := signedRequest{method: l.method, url: bucket + "large"}
			if l.method == http.MethodPut {
				q.url, q.body, q.length = fmt.Sprint(bucket, i), link, len(data)
			}
			err := throttle.Sleep(ctx, slowRamp*time.Duration(i)/time.Duration(l.clients))
			if err == nil {
				err = sendSigned(ctx, client, q, link)
			}
			if hungUp := ctx.Err() != nil && link.received > 0; err != nil && !hungUp {
				failed.Add(1)
			}
		})
	}
	clients.Wait()
	return failed.Load()
}

// limitBuffers keeps the kernel's buffers and segments as small as on a slow link.
func (l slowLoad) limitBuffers(_, _ string, c syscall.RawConn) error {
	var err error
	controlErr := c.Control(func(fd uintptr) {
		err = errors.Join(
			syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 1400),
			syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, l.perSecond),
			syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_SNDBUF, l.perSecond))
	})
	return errors.Join(controlErr, err)
}

// slowLink sends a body, or discards a response, at a rate. It does not catch up after a delay.
type slowLink struct {
	ctx       context.Context
	perSecond int
	body      io.Reader
	received  int
}

func (l *slowLink) carry(n int) error {
	return throttle.Sleep(l.ctx, time.Duration(n)*time.Second/time.Duration(l.perSecond))
}

func (l *slowLink) Read(p []byte) (int, error) {
	n, err := l.body.Read(p)
	if err != nil {
		return n, err
	}
	return n, l.carry(n)
}

func (l *slowLink) Write(p []byte) (int, error) {
	l.received += len(p)
	return len(p), l.carry(len(p))
}
