// Package emptyflags refuses empty values of flags for minikv and mc, so that an unset shell
// variable cannot widen a command.
package emptyflags

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Set is a list of flags, separated by white space. An entry is NAME for that flag of all commands,
// or COMMAND/SUBCOMMAND/NAME for that of one.
type Set string

// Has reports whether the set has a flag of c.
func (s Set) Has(c *cobra.Command, flag string) bool {
	path := append(strings.Fields(c.CommandPath())[1:], flag)
	entries := strings.Fields(string(s))
	return slices.Contains(entries, flag) || slices.Contains(entries, strings.Join(path, "/"))
}

// Check returns an error if the command line gives an empty value to a flag of c that is not
// harmless. A flag that does not keep its text must refuse an empty one itself.
func Check(c *cobra.Command, harmless Set) (err error) {
	c.Flags().Visit(func(f *pflag.Flag) {
		if err == nil && isEmpty(f.Value) && !harmless.Has(c, f.Name) {
			err = fmt.Errorf("--%s is empty; give it a value, or leave it out", f.Name)
		}
	})
	return err
}

func isEmpty(v pflag.Value) bool {
	if list, ok := v.(pflag.SliceValue); ok {
		return len(list.GetSlice()) == 0 || slices.Contains(list.GetSlice(), "")
	}
	return v.Type() == "string" && v.String() == ""
}
