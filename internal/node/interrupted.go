package node

import (
	"context"
	"errors"

	"go.uber.org/zap"

	"minikv/internal/object"
)

// dropInterruptedWrites frees the data of the uploads that a crash of a single process has
// interrupted. volumes must have been opened before the process took any request.
func (b *backend) dropInterruptedWrites(volumes []*localVolume) {
	for _, v := range volumes {
		dropped, err := v.DropInterrupted(b.ctx, unlessPaused{b})
		if err != nil { // the garbage collector deletes the blobs later
			b.volumeLog.Debug("the data of interrupted uploads stays", zap.Error(err))
		}
		if dropped > 0 {
			b.volumeLog.Info("deleted the data of interrupted uploads", zap.String("volume", v.dir), zap.Int("blobs", dropped))
		}
	}
}

// unlessPaused is a volume.Runs that fails in a restored store, because another backup may need the
// blobs that this metadata does not know.
type unlessPaused struct{ b *backend }

func (u unlessPaused) RunStates(ctx context.Context, bases []object.RunBase) ([]object.RunState, uint64, error) {
	states, horizon, err := runResolver{u.b.leader}.RunStates(ctx, bases)
	if err != nil {
		return nil, 0, err
	}
	l, err := u.b.leader.Layout(ctx)
	if err != nil {
		return nil, 0, err
	}
	if l.GetCluster().GetKeep() {
		return nil, 0, errors.New("the store is paused")
	}
	return states, horizon, nil
}
