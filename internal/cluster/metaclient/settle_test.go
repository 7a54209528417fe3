package metaclient

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// A write that never reached a log fails with errs.IndeterminateResult, and the caller then writes
// again and deletes successfully. The first write must not take effect afterward, either by a retry
// or by a delayed attempt (S5, I3). This must also hold if the client sends no further commands.
func TestAbandonedWriteIsNotAppliedLater(t *testing.T) {
	for name, busy := range map[string]bool{"busy": true, "idle": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake()
				c := connect(t, f, Config{})
				defer c.Close()
				var late *metapb.Command
				f.fail(func(cmd *metapb.Command) error {
					if cmd.GetPutTags().GetKey() == "put" {
						late = cmd
					} else if busy {
						return nil
					}
					return indeterminate()
				}, nil)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if _, err := c.Do(ctx, tags("put")); !errs.Is(err, errs.IndeterminateResult) {
					t.Fatal(err)
				}
				if busy {
					for _, key := range []string{"put again", "delete"} {
						_, err := c.Do(t.Context(), tags(key))
						must(t, err)
					}
				} else {
					time.Sleep(time.Minute)
					if c.Unresolved() != 1 {
						t.Errorf("%d commands are in doubt", c.Unresolved())
					}
				}
				f.fail(nil, nil) // the connection works again
				time.Sleep(time.Minute)
				if r, err := f.Propose(t.Context(), late); err != nil || errs.Kind(r.Kind) != errs.UnknownSession {
					t.Errorf("what came late was answered %v, %v", r, err)
				}
				if f.count("put") > 0 || c.Unresolved() != 0 {
					t.Errorf("the write that had failed was done %d times; %d are in doubt", f.count("put"), c.Unresolved())
				}
			})
		})
	}
}

// An abandoned command stays unresolved while an earlier command is in flight, because the
// coordinators know only a session's lowest outstanding sequence number.
func TestAbandonedCommandSettlesAfterEarlierOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		c := connect(t, f, Config{})
		defer c.Close()
		hold := make(chan struct{})
		f.fail(func(cmd *metapb.Command) error {
			switch cmd.GetPutTags().GetKey() {
			case "slow":
				<-hold
			case "lost":
				return indeterminate()
			}
			return nil
		}, nil)
		slow := make(chan error)
		go func() {
			_, err := c.Do(t.Context(), tags("slow"))
			slow <- err
		}()
		synctest.Wait()
		for range 2 {
			if _, err := c.Do(t.Context(), tags("lost")); !errs.Is(err, errs.IndeterminateResult) {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		if c.Unresolved() != 2 {
			t.Errorf("%d commands are in doubt", c.Unresolved())
		}
		close(hold)
		must(t, <-slow)
		synctest.Wait()
		if c.Unresolved() != 0 || c.session.lowestOutstanding() != c.session.next {
			t.Errorf("%d commands are in doubt, the lowest of %d is %d", c.Unresolved(), c.session.next, c.session.lowest)
		}
	})
}
