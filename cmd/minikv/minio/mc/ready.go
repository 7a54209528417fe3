package mc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"minikv/internal/throttle"
)

const readyPollInterval = time.Second

var (
	errNotImplemented = errors.New("it answers 501 Not Implemented")
	errNotReady       = errors.New("it answers 503 Service Unavailable")
)

// readyCommand returns the command that waits until a store is ready. Like that of MinIO's mc, it
// has no timeout, so the caller must interrupt it to give up.
func (s *session) readyCommand() *cobra.Command {
	var reads, maintenance bool
	c := command("ready ALIAS", "Wait until a store is ready", 1, 1, func(ctx context.Context, args []string) error {
		p, err := s.remote(args[0])
		if err != nil {
			return err
		}
		path := "/minio/health/cluster"
		if reads {
			path += "/read"
		}
		if maintenance {
			path += "?maintenance=true"
		}
		for {
			err := p.store.healthy(ctx, path)
			if errors.Is(err, errNotImplemented) {
				return errors.New("this store does not report whether a node may be stopped; see `minikv status`")
			}
			if err == nil {
				s.printResult(fields{"healthy": true}, "The cluster '%s' is ready", p.store.name)
				return nil
			}
			if s.json {
				s.printJSON(fields{"status": "error", "healthy": false, "error": errorText(err)})
			} else {
				fmt.Fprintf(s.out, "The cluster '%s' is unreachable: %s\n", p.store.name, errorText(err))
			}
			if throttle.Sleep(ctx, readyPollInterval) != nil {
				return errReported
			}
		}
	})
	c.Flags().BoolVar(&reads, "cluster-read", false, "it is enough that it can read")
	c.Flags().BoolVar(&maintenance, "maintenance", false, "ask whether the node may be stopped")
	return c
}

// pingCommand returns the command that checks the liveness of a store.
func (s *session) pingCommand() *cobra.Command {
	var count int
	var exit bool
	var c *cobra.Command
	c = command("ping ALIAS", "Ask whether a store lives", 1, 1, func(ctx context.Context, args []string) error {
		p, err := s.remote(args[0])
		if err != nil {
			return err
		}
		if exit && !c.Flags().Changed("count") {
			count = 0 // Scripts use --exit to wait for a store, so do not give up.
		}
		for i := 1; ; i++ {
			began := time.Now()
			err := p.store.healthy(ctx, "/minio/health/live")
			if err != nil {
				s.printError(unable(err, "reach `%s`", p.store.URL))
			} else {
				took := time.Since(began)
				s.printResult(fields{"count": i, "time": took.String()}, "%d: %s   time=%s", i, p.store.URL, took.Round(time.Microsecond))
			}
			switch {
			case err == nil && exit:
				return nil
			case count > 0 && i >= count:
				if err != nil {
					return errReported
				}
				return nil
			case throttle.Sleep(ctx, time.Second) != nil:
				return errReported
			}
		}
	})
	c.Flags().IntVarP(&count, "count", "c", 4, "how often")
	c.Flags().BoolVarP(&exit, "exit", "x", false, "end with the first answer")
	return c
}

// awaitReady waits while the store answers that it is not ready.
func (s *store) awaitReady(ctx context.Context) error {
	for {
		err := s.healthy(ctx, "/minio/health/cluster")
		if !errors.Is(err, errNotReady) {
			return err
		}
		throttle.NoteRetry(ctx, err)
		if throttle.Sleep(ctx, readyPollInterval) != nil {
			return err
		}
	}
}

func (s *store) healthy(ctx context.Context, path string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL+path, nil)
	if err != nil {
		return err
	}
	a, err := s.http.Do(req)
	if err != nil {
		return err
	}
	defer a.Body.Close()
	_, _ = io.Copy(io.Discard, a.Body)
	if a.StatusCode == http.StatusNotImplemented {
		return errNotImplemented
	}
	if a.StatusCode == http.StatusServiceUnavailable {
		return errNotReady
	}
	if a.StatusCode != http.StatusOK {
		return fmt.Errorf("it answers %s", a.Status)
	}
	return nil
}
