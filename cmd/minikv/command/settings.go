package command

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/config"
	"minikv/internal/ops"
)

func newSettings(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "settings [NAME...]", Short: "Show the settings of all nodes and where they come from",
		Example: "  minikv settings\n  minikv settings fsync log-level",
		Long: "Show the value of settings on each running node, and their source: default, file, environment or " +
			"flag. Without names or --all, settings that have their default on all nodes are left out. Secrets " +
			"are never shown. Requires root credentials or admin:ServerInfo.\n\n" + missingHelp,
	}
	all := c.Flags().Bool("all", false, "include the settings that have their default")
	runClient(e, c, func(ctx context.Context, cl *client.Client, names []string) error {
		a, err := ops.Call(ctx, cl, ops.Settings, &ops.None{}, nil)
		if err != nil {
			return err
		}
		var known []string
		for _, s := range a.Settings {
			known = append(known, s.Name)
		}
		for _, name := range names {
			if !slices.Contains(known, name) {
				return usagef("there is no setting %q; %s", name, config.DidYouMean(name, known))
			}
		}
		a.Settings = slices.DeleteFunc(a.Settings, func(s ops.SettingInfo) bool {
			if len(names) > 0 {
				return !slices.Contains(names, s.Name)
			}
			return !*all && !s.Differs && !slices.ContainsFunc(s.Values, func(v ops.SettingValue) bool { return v.Source != "default" })
		})
		if e.json {
			return cmp.Or(printJSON(e.out, a), missingNodesError(a.Missing))
		}
		return cmp.Or(table(e.out, "SETTING NODES SOURCE VALUE", settingRows(a)), missingNodesError(a.Missing))
	})
	return c
}

// settingRows formats the settings as table rows. Nodes that have the same value of a setting, from
// the same source, share a row.
func settingRows(a *ops.SettingsAnswer) (rows [][]string) {
	for _, s := range a.Settings {
		for rest := slices.Clone(s.Values); len(rest) > 0; {
			first, nodes := rest[0], []string(nil)
			rest = slices.DeleteFunc(rest, func(v ops.SettingValue) bool {
				same := v.Value == first.Value && v.Source == first.Source
				if same {
					nodes = append(nodes, v.Node)
				}
				return same
			})
			if len(nodes) > 1 && len(nodes) == len(a.Nodes) && len(a.Missing) == 0 {
				nodes = []string{"all"}
			}
			rows = append(rows, []string{s.Name, strings.Join(nodes, ","), first.Source, orDash(printable(first.Value))})
		}
	}
	return rows
}
