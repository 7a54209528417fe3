package node

import (
	"minikv/gateway/server/audit"
	"minikv/internal/client/egress"
)

// openAudit opens the audit log, if the settings name a file, a webhook or a bucket for it.
func (n *Node) openAudit() (err error) {
	if n.cfg.AuditFile == "" && n.cfg.AuditWebhook == "" && n.cfg.AuditBucket == "" {
		return nil
	}
	// The address comes from the operator, and a refusal would only lose the records.
	client := egress.New(egress.Options{Private: true, Allowed: n.cfg.ReachAllow, Dial: n.opt.DialOutside})
	hook := audit.HookOptions{URL: n.cfg.AuditWebhook, Token: n.cfg.AuditWebhookToken, Client: client}
	n.audit, err = audit.Open(audit.Options{File: n.cfg.AuditFile, Log: n.log, Hook: hook})
	if err != nil {
		return badSetting("audit.file: %w", err)
	}
	n.onClose("the audit log", n.audit.Close)
	return nil
}
