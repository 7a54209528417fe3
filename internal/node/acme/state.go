package acme

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"time"
	"unicode"

	"go.uber.org/zap"
)

// Storage keeps copies of one private file.
type Storage interface {
	// ReadACME returns all copies that it can read. The error describes any that have a fault.
	ReadACME() ([][]byte, error)
	// WriteACME replaces each copy atomically.
	WriteACME(content []byte) error
}

// state is all that outlasts a restart. It is one file, so that a crash cannot separate a
// certificate from its key.
type state struct {
	Revision   uint64  `json:"revision"`    // the copy with the highest one is current
	AccountKey []byte  `json:"account_key"` // in the DER form of SEC 1
	Subject    string  `json:"subject"`     // Options.subject when Pair was issued
	Pair       string  `json:"pair"`        // the chain and its private key, as PEM
	Attempt    attempt `json:"attempt"`
}

// attempt describes the last attempt, unless that succeeded.
type attempt struct {
	Settings string        `json:"settings"` // other settings are tried at once
	Orders   int           `json:"orders"`   // since the last success
	At       time.Time     `json:"at"`
	Pause    time.Duration `json:"pause_ns"` // the least time from At to the next attempt
	Failure  string        `json:"failure"`
}

// envelope is the content of the file.
type envelope struct {
	State json.RawMessage `json:"state"`
	CRC32 uint32          `json:"crc32"`
}

func (s *state) encode() ([]byte, error) {
	text, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	return json.Marshal(envelope{text, crc32.ChecksumIEEE(text)})
}

func decode(content []byte) (s state, err error) {
	var e envelope
	if err := json.Unmarshal(content, &e); err != nil {
		return s, err
	}
	if crc32.ChecksumIEEE(e.State) != e.CRC32 {
		return s, errors.New("the checksum is wrong")
	}
	err = json.Unmarshal(e.State, &s)
	return s, err
}

// load reads the newest intact copy. Damage does not stop the server, because the CA can replace
// everything in the file.
func (m *Manager) load() {
	copies, err := m.opt.Storage.ReadACME()
	if err != nil {
		m.opt.Log.Warn("replacing a copy of acme.json", zap.Error(err))
	}
	for _, content := range copies {
		s, err := decode(content)
		if err != nil {
			m.opt.Log.Warn("replacing a damaged copy of acme.json", zap.Error(err))
		} else if s.Revision > m.state.Revision {
			m.state = s
		}
	}
	text := []byte(m.state.Pair)
	if pair, err := tls.X509KeyPair(text, text); err == nil {
		m.pair.Store(&pair)
	}
}

// save stores the state. A failure is only reported, because HTTPS must keep working on a full
// disk (I11).
func (m *Manager) save() {
	m.state.Revision++
	if m.unsaved = m.write(); m.unsaved != nil {
		m.opt.Log.Error("cannot write acme.json", zap.Error(m.unsaved))
	}
}

func (m *Manager) write() error {
	content, err := m.state.encode()
	if err != nil {
		return err
	}
	return m.opt.Storage.WriteACME(content)
}

// failureRunesMax limits the text of a failure, which may quote a whole web page.
const failureRunesMax = 600

func oneLine(err error) string {
	words := strings.FieldsFunc(err.Error(), unicode.IsControl)
	return fmt.Sprintf("%.*s", failureRunesMax, strings.Join(words, " "))
}
