package monitor

import (
	"context"
	"slices"

	"minikv/internal/ops"
)

var callSettings = newNodeCall("settings", func(m *Monitor, _ context.Context, _ *ops.None) (*[]ops.SettingInfo, error) {
	all := m.Settings()
	return &all, nil
})

func (o *operations) settings(ctx context.Context, q *ops.None, _ ops.Progress) (*ops.SettingsAnswer, error) {
	replies, missing := callSettings.askEach(ctx, o, o.allNodes(ctx), q)
	a := &ops.SettingsAnswer{Settings: []ops.SettingInfo{}, Nodes: []string{}, Missing: missing}
	for _, r := range replies {
		a.Nodes = append(a.Nodes, r.node)
		for _, s := range *r.answer {
			i := slices.IndexFunc(a.Settings, func(known ops.SettingInfo) bool { return known.Name == s.Name })
			if i < 0 {
				a.Settings = append(a.Settings, s)
				continue
			}
			known := &a.Settings[i]
			known.Values = append(known.Values, s.Values...)
			known.Differs = slices.ContainsFunc(known.Values, func(v ops.SettingValue) bool { return v.Value != known.Values[0].Value })
		}
	}
	return a, nil
}
