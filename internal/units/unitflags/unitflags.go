// Package unitflags makes command-line flags parse their values with package units. See
// [Durations] and [Switches].
package unitflags

import (
	"strconv"

	"github.com/spf13/pflag"

	"minikv/internal/units"
)

// Durations makes every duration flag of fs accept what units.ParseDuration does, such as 7d. Call
// it after the flags are defined. Their type and default in the help stay as they are.
func Durations(fs *pflag.FlagSet) {
	fs.VisitAll(func(f *pflag.Flag) {
		if _, done := f.Value.(duration); done || f.Value.Type() != "duration" {
			return
		}
		f.Value = duration{f.Value}
		// The help hides a default of "0s" only for pflag's own duration type, but a default of "0" for
		// every type.
		if f.DefValue == "0s" {
			f.DefValue = "0"
		}
	})
}

type duration struct{ pflag.Value }

func (v duration) Set(text string) error {
	d, err := units.ParseDuration(text)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}

// Switches makes every boolean flag of fs accept what units.ParseSwitch does, as in --json=yes.
// Call it after the flags are defined.
func Switches(fs *pflag.FlagSet) {
	fs.VisitAll(func(f *pflag.Flag) {
		// Only pflag's own boolean values have this method. Other values do their own parsing.
		if _, ok := f.Value.(interface{ IsBoolFlag() bool }); ok {
			f.Value = onOff{f.Value}
		}
	})
}

type onOff struct{ pflag.Value }

func (v onOff) Set(text string) error {
	on, err := units.ParseSwitch(text)
	if err != nil {
		return err
	}
	return v.Value.Set(strconv.FormatBool(on))
}
