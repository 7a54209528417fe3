package history

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// Check returns these errors if it cannot confirm that a history is linearizable.
var (
	ErrIllegal   = errors.New("history: not linearizable")
	ErrUndecided = errors.New("history: undecided in the time allowed") // rule H1 in the package comment
	ErrMalformed = errors.New("history: malformed")
)

// CheckTimeout is the default time limit of Check.
const CheckTimeout = 60 * time.Second

// visualizeTimeout limits the second search, which collects the data to visualize a failed history.
const visualizeTimeout = 5 * time.Second

// Check returns nil if the history is linearizable. within limits the time of the search, and zero
// means CheckTimeout. An ErrIllegal or ErrUndecided error names an HTML file that visualizes the
// history. That file is left in the directory for temporary files.
func Check(h *History, within time.Duration) error {
	if within <= 0 {
		within = CheckTimeout
	}
	if err := h.validate(); err != nil {
		return err
	}
	if len(h.Entries) == 0 {
		return nil
	}
	failed := ErrUndecided
	switch search(h, within) {
	case porcupine.Ok:
		return nil
	case porcupine.Illegal:
		failed = ErrIllegal
	}
	m := model(h, math.MaxInt)
	// The verbose search is slower, because it records the longest partial linearizations.
	_, info := porcupine.CheckOperationsVerbose(m, placeholderOps, min(within, visualizeTimeout))
	path, err := visualize(m, info)
	if err != nil {
		return fmt.Errorf("%w (%d operations; not drawn: %v)", failed, len(h.Entries), err)
	}
	return fmt.Errorf("%w (%d operations, drawn in %s)", failed, len(h.Entries), path)
}

// placeholderOps is passed to Porcupine instead of the history. Porcupine gets the real operations
// from the model's Partition function.
var placeholderOps = []porcupine.Operation{{}}

// search looks for a linearization in which few pending writes took effect, and allows one more in
// each round. Most pending writes never take effect, and without a limit, Porcupine tries every
// order of them before it revises a single wrong choice. Only the last round, which has no limit,
// can prove that the history is not linearizable.
func search(h *History, within time.Duration) porcupine.CheckResult {
	const rounds = 5
	share := max(within/(2*rounds), 1) // Porcupine treats a timeout of 0 as unlimited
	for pendingMax := range rounds {
		if porcupine.CheckOperationsTimeout(model(h, pendingMax), placeholderOps, share) == porcupine.Ok {
			return porcupine.Ok
		}
	}
	return porcupine.CheckOperationsTimeout(model(h, math.MaxInt), placeholderOps, within)
}

// validate returns ErrMalformed if the model cannot represent the history.
func (h *History) validate() error {
	if len(h.Keys) > KeysMax {
		return fmt.Errorf("%w: %d keys; at most %d", ErrMalformed, len(h.Keys), KeysMax)
	}
	for i := 1; i < len(h.Keys); i++ {
		if h.Keys[i] <= h.Keys[i-1] {
			return fmt.Errorf("%w: the keys are not in ascending order", ErrMalformed)
		}
	}
	written := map[Value]bool{}
	for i := range h.Entries {
		e := &h.Entries[i]
		if e.Return < e.Call && e.Result.Outcome != Unknown {
			return fmt.Errorf("%w: an operation returned before it was called", ErrMalformed)
		}
		for _, v := range e.Op.writtenValues() {
			if written[v] || v == 0 || v == Foreign {
				return fmt.Errorf("%w: value %d is written twice, or is not one to write", ErrMalformed, v)
			}
			written[v] = true
		}
	}
	return nil
}

func visualize(m porcupine.Model, info porcupine.LinearizationInfo) (string, error) {
	f, err := os.CreateTemp("", "minikv-history-*.html")
	if err != nil {
		return "", err
	}
	err = porcupine.Visualize(m, info, f)
	return f.Name(), errors.Join(err, f.Close())
}

func itoa(v Value) string { return strconv.FormatUint(uint64(v), 10) }

func join(parts []string) string { return "{" + strings.Join(parts, " ") + "}" }
