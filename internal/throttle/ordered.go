package throttle

import "context"

// Task is the concurrent step of an Ordered. It returns the step that handles its result.
type Task func(ctx context.Context) (finish func() error)

// Ordered runs a window of tasks concurrently, so that their round trips overlap. It finishes them
// in the order of their start, on the goroutine that calls Go and Wait, so results need no lock.
// It must be closed.
type Ordered struct {
	ctx      context.Context
	cancel   context.CancelFunc
	tasksMax int
	bytesMax int64

	running []*orderedTask // oldest first
	bytes   int64
}

type orderedTask struct {
	bytes  int64
	done   chan struct{}
	finish func() error // set before done is closed
}

// NewOrdered returns an Ordered whose unfinished tasks are limited in number and in total size. A
// task that is larger than bytesMax runs alone.
func NewOrdered(ctx context.Context, tasksMax int, bytesMax int64) *Ordered {
	ctx, cancel := context.WithCancel(ctx)
	return &Ordered{ctx: ctx, cancel: cancel, tasksMax: tasksMax, bytesMax: bytesMax}
}

// Go starts a task of the given size as soon as the window has room. It first finishes the tasks
// that are done, and starts nothing if one of them returns an error.
func (o *Ordered) Go(bytes int64, task Task) error {
	for len(o.running) > 0 {
		hasRoom := len(o.running) < o.tasksMax && o.bytes+bytes <= o.bytesMax
		if hasRoom && !o.running[0].isDone() {
			break
		}
		if err := o.finishOldest(); err != nil {
			return err
		}
	}
	t := &orderedTask{bytes: bytes, done: make(chan struct{})}
	o.running = append(o.running, t)
	o.bytes += bytes
	go func() {
		defer close(t.done)
		t.finish = task(o.ctx)
	}()
	return nil
}

// Wait finishes all tasks, up to the first that returns an error.
func (o *Ordered) Wait() error {
	for len(o.running) > 0 {
		if err := o.finishOldest(); err != nil {
			return err
		}
	}
	return nil
}

// Close cancels the unfinished tasks, waits until they return, and drops their results.
func (o *Ordered) Close() {
	o.cancel()
	for _, t := range o.running {
		<-t.done
	}
	o.running = nil
}

func (o *Ordered) finishOldest() error {
	t := o.running[0]
	<-t.done
	o.running[0] = nil
	o.running = o.running[1:]
	o.bytes -= t.bytes
	return t.finish()
}

func (t *orderedTask) isDone() bool {
	select {
	case <-t.done:
		return true
	default:
		return false
	}
}
