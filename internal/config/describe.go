package config

import "slices"

// Setting describes a setting for the help and the settings reference.
type Setting struct {
	Key     string // the YAML key and, unless Secret is set, the flag
	Env     string
	Type    string
	Default string
	Usage   string
	Allowed string // the accepted values; empty if Type is description enough
	Group   string
	Secret  bool
}

// Help returns the usage text followed by the accepted values.
func (s Setting) Help() string {
	if s.Allowed == "" {
		return s.Usage
	}
	return s.Usage + ". Allowed: " + s.Allowed
}

func (s *setting) describe() Setting {
	d := Setting{Key: s.key, Env: s.Env(), Type: s.typ, Default: s.def, Usage: s.usage, Group: s.group, Secret: s.secret}
	if s.allowed != allowedBool && s.allowed != "a path" {
		d.Allowed = s.allowed
	}
	return d
}

// Reloadable lists the settings that a reload applies to a running node. Certificates are not
// listed, because they are reloaded automatically when their files change.
var Reloadable = []string{"log-level", "users", "root-user", "root-password", "root-user-old", "root-password-old", "rates", "notify.targets"}

// Settings describes all settings, group by group: the common ones first, the advanced ones last.
func Settings() []Setting {
	var all, advanced []Setting
	for _, s := range settings {
		if s.group == groupAdvanced {
			advanced = append(advanced, s.describe())
		} else {
			all = append(all, s.describe())
		}
	}
	return append(all, advanced...)
}

// ClientVariables returns the environment variables that the client commands read.
func ClientVariables() []string { return slices.Clone(clientEnv) }
