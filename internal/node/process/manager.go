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

// Manager is the service manager that started this process and wants to hear how it does
// (sd_notify(3)): systemd, or one that speaks as it does. Without one every call does nothing.
type Manager struct {
	log     *zap.Logger
	enabled bool
}

// ServiceManager finds it in the environment.
func ServiceManager(log *zap.Logger) *Manager {
	return &Manager{log: log, enabled: os.Getenv("NOTIFY_SOCKET") != ""}
}

// Listens says whether there is one.
func (m *Manager) Listens() bool { return m.enabled }

func (m *Manager) notify(lines ...string) {
	if !m.enabled {
		return
	}
	if _, err := daemon.SdNotify(false, strings.Join(lines, "\n")); err != nil {
		m.log.Warn("cannot notify the service manager (sd_notify)", zap.Error(err))
	}
}

// Status is one line for people: `systemctl status` shows it.
func (m *Manager) Status(line string) { m.notify(status(line)) }

func status(line string) string { return "STATUS=" + strings.Join(strings.Fields(line), " ") }

// Ready says that the start, or the reading of new settings, is over.
func (m *Manager) Ready(line string) { m.notify(daemon.SdNotifyReady, status(line)) }

// Reloading says that settings are read again, until Ready. The time tells systemd that this
// answers its latest wish.
func (m *Manager) Reloading() {
	m.notify(daemon.SdNotifyReloading, fmt.Sprintf("MONOTONIC_USEC=%d", monotonic().Microseconds()))
}

// Stopping says that the process ends by itself, within a time that settings may have made
// longer than the manager's.
func (m *Manager) Stopping(line string, within time.Duration) {
	m.notify(daemon.SdNotifyStopping, status(line), fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", within.Microseconds()))
}

// Watch tells the watchdog, where there is one, that the process is alive, each time that alive has
// returned, until ctx ends. One that does not return is what the watchdog is for: it ends the
// process, and Go's runtime writes down where every goroutine stood.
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
