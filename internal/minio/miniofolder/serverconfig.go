package miniofolder

import (
	"encoding/json"
	"slices"
	"strings"
)

// configDefaults has the values that MinIO's releases write into a new config.json, separated by
// "|". The defaults of their other settings are empty, "off" or 0.
var configDefaults = map[string]string{
	"requests_max": "0", "requests_deadline": "10s", "cluster_deadline": "10s", "cors_allow_origin": "*",
	"remote_transport_deadline": "2h", "list_quorum": "strict|optimal|auto", "replication_priority": "auto",
	"replication_max_workers": "500", "replication_max_lrg_workers": "10", "transition_workers": "100",
	"expiration_workers": "100", "stale_uploads_cleanup_interval": "6h", "stale_uploads_expiry": "24h",
	"delete_cleanup_interval": "5m", "odirect": "on", "root_access": "on", "max_timeout": "30s|2m",
	"object_max_versions": "9223372036854775807|10000", "hsts_seconds": "0", "coredns_path": "/skydns",
	"referrer_policy": "strict-origin-when-cross-origin", "claim_name": "policy", "speed": "default",
	"alert_excess_versions": "100", "alert_excess_folders": "50000", "range": "on", "rrs": "EC:1|EC:2",
	"optimize": "availability",
	"csp_policy": "default-src 'self' 'unsafe-eval' 'unsafe-inline';|" +
		"default-src 'self' 'unsafe-eval' 'unsafe-inline'; script-src 'self' https://unpkg.com;  connect-src 'self' https://unpkg.com;",
}

type configSetting struct{ Key, Value string }

func (s configSetting) isCustomized() bool {
	if defaults, known := configDefaults[s.Key]; known {
		return s.Value != "" && !slices.Contains(strings.Split(defaults, "|"), s.Value)
	}
	// Each release has other numbers and durations, which only tune MinIO itself.
	return s.Value != "off" && strings.Trim(s.Value, "0123456789hms") != ""
}

// CustomizedSections returns the sorted names of the sections of MinIO's server configuration that
// differ from their defaults and are not disabled.
func (d *Deployment) CustomizedSections() ([]string, error) {
	k, err := d.lookup(systemBucket, "config/config.json")
	if err != nil || !k.Exists() {
		return nil, err
	}
	var sections map[string]map[string][]configSetting
	if err := d.readConfig(k, &sections); err != nil {
		return nil, systemError(k.Name, err)
	}
	delete(sections, "credentials") // Root's credentials come from the environment.
	var names []string
	for name, targets := range sections {
		for _, settings := range targets {
			if !slices.Contains(settings, configSetting{"enable", "off"}) && slices.ContainsFunc(settings, configSetting.isCustomized) {
				names = append(names, name)
				break
			}
		}
	}
	slices.Sort(names)
	return names, nil
}

// ConfigRootPassword is the key of root's password in the result of Config. Only old releases of
// MinIO store it.
const ConfigRootPassword = "credentials_secret_key"

// Config returns the server configuration by SECTION_KEY, such as api_root_access, or for a named
// target by SECTION_KEY_TARGET. Of the old format without targets, it returns only what restricts
// access.
func (d *Deployment) Config() (map[string]string, error) {
	k, err := d.lookup(systemBucket, "config/config.json")
	if err != nil || !k.Exists() {
		return nil, err
	}
	var text json.RawMessage
	if err := d.readConfig(k, &text); err != nil {
		return nil, systemError(k.Name, err)
	}
	var old struct {
		Version, Worm string
		Credential    struct{ SecretKey string }
		Policy        struct{ OPA struct{ URL string } }
	}
	if json.Unmarshal(text, &old) == nil && old.Version != "" {
		return map[string]string{ConfigRootPassword: old.Credential.SecretKey, "worm": old.Worm, "policy_opa_url": old.Policy.OPA.URL}, nil
	}
	var sections map[string]map[string][]configSetting
	if json.Unmarshal(text, &sections) != nil {
		return nil, systemError(k.Name, errMalformed)
	}
	values := map[string]string{}
	for name, targets := range sections {
		for target, settings := range targets {
			suffix := strings.TrimSuffix("_"+strings.ToLower(target), "__") // The default target is named _.
			for _, s := range settings {
				values[name+"_"+s.Key+suffix] = s.Value
			}
		}
	}
	return values, nil
}
