package emptyflags

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// scalarTypes are the types of flags that cannot parse an empty text.
var scalarTypes = strings.Fields("bool count duration float64 int int32 int64 uint uint16 uint32 uint64")

// Audit is for tests. It names the flags of a command tree that are in neither set, and those in
// widening that take an empty value. It changes the values of the flags.
func Audit(root *cobra.Command, harmless, widening Set) (faults []string) {
	var visit func(*cobra.Command)
	visit = func(c *cobra.Command) {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			switch {
			case slices.Contains(scalarTypes, f.Value.Type()), harmless.Has(c, f.Name):
			case !widening.Has(c, f.Name):
				faults = append(faults, c.CommandPath()+" --"+f.Name+" is not classified")
			case f.Value.Set("") == nil && !isEmpty(f.Value):
				faults = append(faults, c.CommandPath()+" --"+f.Name+" takes an empty value")
			}
		})
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	visit(root)
	return faults
}
