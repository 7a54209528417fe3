package process

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"go.uber.org/zap"
)

// Manager sends status notifications (sd_notify(3)) to the service manager that started this
// process: systemd, or another one with the same protocol. If there is none, its methods do
// nothing.
type Manager struct {
	log     *zap.Logger
	enabled bool
}

// ServiceManager returns the Manager for the socket that NOTIFY_SOCKET names.
func ServiceManager(log *zap.Logger) *Manager {
	return &Manager{log: log, enabled: os.Getenv("NOTIFY_SOCKET") != ""}
}

// Listens reports whether a service manager receives the notifications.
func (m *Manager) Listens() bool { return m.enabled }

func (m *Manager) notify(lines ...string) {
	if !m.enabled {
		return
	}
	if _, err := daemon.SdNotify(false, strings.Join(lines, "\n")); err != nil {
		m.log.Warn("cannot notify the service manager (sd_notify)", zap.Error(err))
	}
}

// Status sets the line of text that `systemctl status` shows.
func (m *Manager) Status(line string) { m.notify(status(line)) }

func status(line string) string { return "STATUS=" + strings.Join(strings.Fields(line), " ") }

// Ready notifies the service manager that the start or a reload has finished, and sets the status
// line.
func (m *Manager) Ready(line string) { m.notify(daemon.SdNotifyReady, status(line)) }

// Reloading notifies the service manager that a reload has begun. Ready ends it. The notification
// includes the time, from which systemd knows that it follows its latest reload request.
func (m *Manager) Reloading() {
	m.notify(daemon.SdNotifyReloading, fmt.Sprintf("MONOTONIC_USEC=%d", monotonic().Microseconds()))
}

// Stopping notifies the service manager that the process is shutting down. It extends the manager's
// stop timeout to within, because the settings may allow a longer shutdown than the unit does.
func (m *Manager) Stopping(line string, within time.Duration) {
	m.notify(daemon.SdNotifyStopping, status(line), fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", within.Microseconds()))
}

// Watch periodically calls alive and then notifies the watchdog, until ctx is canceled. It returns
// immediately if no watchdog is configured. If alive hangs, the watchdog aborts the process, and
// the Go runtime prints the stacks of all goroutines.
func (m *Manager) Watch(ctx context.Context, alive func()) {
	every, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		m.log.Warn("cannot parse the watchdog interval (WATCHDOG_USEC)", zap.Error(err))
	}
	if every == 0 || !m.enabled {
		return
	}
	tick := time.NewTicker(every / 4)
	defer tick.Stop()
	for {
		alive()
		m.notify(daemon.SdNotifyWatchdog)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}
