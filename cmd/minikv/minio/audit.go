package minio

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"minikv/internal/config"
	"minikv/internal/lazyregexp"
	"minikv/internal/units"
)

// auditVariable matches the variable that names the destination of one of MinIO's audit targets.
// Its groups are the kind of the target, and the suffix with its name.
var auditVariable = lazyregexp.New(`^MINIO_(AUDIT_WEBHOOK|AUDIT_KAFKA|AUDIT_LOGGER_HTTP)_(?:ENDPOINT|BROKERS)(_.+)?$`)

// auditTarget is one of MinIO's audit targets, from the variables or the drives' configuration.
type auditTarget struct{ kind, suffix string }

func (t auditTarget) variable(setting string) string {
	return "MINIO_" + t.kind + "_" + setting + t.suffix
}

// translateAudit makes MinIO's first audit webhook that of the store. Other targets degrade the
// status, unless the operator has set up minikv's own audit log.
func (p *plan) translateAudit() {
	isOwn := func(name string) bool { return p.vars[name] != "" || p.file[name] != "" }
	hasOwnLog := slices.ContainsFunc([]string{"MINIKV_AUDIT_FILE", "MINIKV_AUDIT_BUCKET", "MINIKV_AUDIT_WEBHOOK"}, isOwn)
	hasWebhook := isOwn("MINIKV_AUDIT_WEBHOOK")
	for _, t := range p.auditTargets() {
		if !hasWebhook && p.translateWebhook(t) {
			hasWebhook = true
			continue
		}
		if !hasOwnLog {
			p.unenforced = append(p.unenforced, fmt.Sprintf("MinIO's audit target %s gets no records, because minikv sends them to one webhook, "+
				"without a client certificate; set MINIKV_AUDIT_WEBHOOK or MINIKV_AUDIT_FILE instead, or %s=off",
				strings.ToLower(t.kind+t.suffix), t.variable("ENABLE")))
		}
	}
}

// auditTargets returns the enabled targets.
func (p *plan) auditTargets() (all []auditTarget) {
	names := slices.Collect(maps.Keys(p.setup.Vars))
	if p.takeover != nil {
		for key := range p.takeover.config {
			names = append(names, "MINIO_"+strings.ToUpper(key))
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		m := auditVariable.FindStringSubmatch(name)
		if destination, _ := p.minioSetting(name); m == nil || destination == "" {
			continue
		}
		t := auditTarget{m[1], m[2]}
		enable, _ := p.minioSetting(t.variable("ENABLE"))
		// In the configuration and in the oldest variable, a destination is enough.
		isOnByDefault := p.setup.Vars[name] == "" || t.kind == "AUDIT_LOGGER_HTTP"
		if units.Choice(enable) == "on" || (enable == "" && isOnByDefault) {
			all = append(all, t)
		}
	}
	return all
}

func (p *plan) translateWebhook(t auditTarget) (ok bool) {
	endpoint, _ := p.minioSetting(t.variable("ENDPOINT"))
	token, _ := p.minioSetting(t.variable("AUTH_TOKEN"))
	certificate, _ := p.minioSetting(t.variable("CLIENT_CERT"))
	isValid := config.Check("audit.webhook", endpoint) == nil && config.Check("audit.webhook-token", token) == nil
	if endpoint == "" || certificate != "" || !isValid {
		return false
	}
	p.settings["MINIKV_AUDIT_WEBHOOK"], p.settings["MINIKV_AUDIT_WEBHOOK_TOKEN"] = endpoint, token
	p.note("the audit log goes to MinIO's webhook, in minikv's format (\"Audit log\" in docs/guides/security.md)")
	return true
}
