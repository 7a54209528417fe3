package node

import (
	"time"

	"go.uber.org/zap"

	"minikv/internal/vfs"
)

// probeWait is how long a start waits for the test of a file system, whose disk may hang.
const probeWait = 2 * time.Second

// probeFileSystem tests the file system of a volume's directory, and logs the features it lacks.
func probeFileSystem(dir string, log *zap.Logger) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		logMissingFeatures(dir, log.With(zap.String("dir", dir)))
	}()
	select {
	case <-done:
	case <-time.After(probeWait):
	}
}

func logMissingFeatures(dir string, log *zap.Logger) {
	has, err := vfs.Probe(dir)
	if err != nil {
		log.Info("cannot test the features of the file system", zap.Error(err))
		return
	}
	if !has.DirectIO {
		log.Info("the file system has no direct I/O; large objects are written through the page cache")
	}
	if !has.Mapping {
		log.Info("the file system cannot map files; the volume's index is read into memory")
	}
	if !has.Preallocation {
		log.Info("the file system does not preallocate; files take their space when they are written")
	}
}
