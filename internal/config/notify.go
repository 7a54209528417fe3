package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/knadh/koanf/v2"
	"go.yaml.in/yaml/v3"

	"minikv/internal/config/notifyconfig"
)

const notifyKey = "notify.targets"

// notifyAsText converts the list of notification targets in a file to YAML text, so that it has the
// same form as the value of the environment variable.
func notifyAsText(f *file) error {
	list, ok := f.Get(notifyKey).([]any)
	if !ok {
		if _, isMap := f.Get(notifyKey).(map[string]any); isMap {
			return fmt.Errorf(`%s: not a list; start each target with "- name: NAME"`, notifyKey)
		}
		return nil
	}
	b, err := yaml.Marshal(list)
	for _, k := range []*koanf.Koanf{f.Koanf, f.typed} {
		err = errors.Join(err, k.Set(notifyKey, string(b)))
	}
	return err
}

// loadNotifyTargets sets c.NotifyTargets from the setting notify.targets and MinIO's MINIO_NOTIFY_*
// variables.
func (c *Config) loadNotifyTargets(environ []string) error {
	targets, warnings := notifyconfig.FromMinIO(environ)
	c.NotifyTargets = targets
	c.Warnings = append(c.Warnings, warnings...)
	own, err := parseNotifyTargets(c.texts[notifyKey])
	for _, t := range own {
		if slices.ContainsFunc(targets, func(o notifyconfig.Target) bool { return o.ID() == t.ID() }) {
			return fmt.Errorf("%s: the %s target %q is also defined by %s; allowed: one of them",
				notifyKey, t.Type, t.Name, notifyconfig.MinIOVariable(t.Type, "ENABLE", t.Name))
		}
	}
	c.NotifyTargets = append(own, targets...)
	return err
}

// parseNotifyTargets parses a list of targets. text is YAML or JSON, or the path of a file with the
// list.
func parseNotifyTargets(text string) ([]notifyconfig.Target, error) {
	b := []byte(text)
	if text != "" && !strings.ContainsAny(text, ":[{=\n") {
		var err error
		if b, err = ReadAll(text); err != nil {
			return nil, fmt.Errorf("%s: %w", notifyKey, err)
		}
	}
	root, err := ParseYAML(b)
	if err != nil {
		return nil, fmt.Errorf("%s: not YAML: %w", notifyKey, err)
	}
	if root == nil {
		return nil, nil
	}
	tagAsStrings(root)
	var list any
	if root.Decode(&list) != nil { // the decoder's error may quote a secret
		return nil, fmt.Errorf("%s: not a valid list; check that no target has a key twice", notifyKey)
	}
	return notifyconfig.FromList(list)
}
