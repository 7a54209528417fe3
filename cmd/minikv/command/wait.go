package command

import (
	"context"
	"fmt"
	"strings"
	"time"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/progress"
	"minikv/internal/ops"
	"minikv/internal/throttle"
)

const (
	waitHelp  = "wait until all shard moves have finished, including paused and blocked ones"
	waitEvery = time.Second
	// unavailableMax is how long a command that waits for background work tolerates an unavailable
	// server, for example during a leader election.
	unavailableMax = time.Minute
)

// callAfterMoves waits until no shard moves are left, and then calls the operation outcome and
// returns its response. While it waits, it shows a progress line labeled what.
func callAfterMoves[A any](ctx context.Context, e *env, cl *client.Client, what string, outcome ops.Op[ops.None, A]) (*A, error) {
	if err := awaitMoves(ctx, e, cl, what); err != nil {
		return nil, err
	}
	return ops.Call(ctx, cl, outcome, &ops.None{}, nil)
}

func awaitMoves(ctx context.Context, e *env, cl *client.Client, what string) error {
	e.interrupted = "shards keep moving in the background; see minikv rebalance status"
	line := e.progress()
	defer line.End()
	for lastResponse := time.Now(); ; {
		a, err := ops.Call(ctx, cl, ops.RebalanceStatus, &ops.None{}, nil)
		switch {
		case err == nil && a.State == "idle":
			return nil
		case err == nil:
			lastResponse = time.Now()
			line.Show(movesState(what, a))
		case ctx.Err() != nil || exitCode(err) != ExitUnavailable || time.Since(lastResponse) > unavailableMax:
			return err
		default:
			throttle.NoteRetry(ctx, err)
		}
		if err := throttle.Sleep(ctx, waitEvery); err != nil {
			return err
		}
	}
}

func movesState(what string, a *ops.RebalanceAnswer) progress.State {
	more := []string{fmt.Sprintf("%d shards moving, %d planned", a.Moving, a.Planned)}
	if a.Blocked > 0 {
		more = append(more, fmt.Sprintf("%d blocked", a.Blocked))
	}
	if a.State == "paused" {
		more = append(more, "paused")
	}
	return progress.State{
		What: what, Done: a.CopiedBytes, Total: a.CopiedBytes + a.RemainingBytes,
		Left: time.Duration(a.ETASeconds * float64(time.Second)), More: strings.Join(more, ", "),
	}
}
