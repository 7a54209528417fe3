package minio

import (
	"path/filepath"
	"slices"
	"strings"

	"minikv/internal/client/ldap"
)

const ldapPrefix = "MINIO_IDENTITY_LDAP_"

// ldapVariables maps MinIO's LDAP variables, without their prefix, to the settings that take the
// same values.
var ldapVariables = map[string]string{
	"SERVER_ADDR":            "MINIKV_LDAP_ADDRESS",
	"LOOKUP_BIND_DN":         "MINIKV_LDAP_BIND_DN",
	"LOOKUP_BIND_PASSWORD":   "MINIKV_LDAP_BIND_PASSWORD",
	"USER_DN_SEARCH_BASE_DN": "MINIKV_LDAP_USER_BASE",
	"USER_DN_SEARCH_FILTER":  "MINIKV_LDAP_USER_FILTER",
	"GROUP_SEARCH_BASE_DN":   "MINIKV_LDAP_GROUP_BASE",
	"GROUP_SEARCH_FILTER":    "MINIKV_LDAP_GROUP_FILTER",
}

// isLDAPVariable reports whether translateLDAP handles a variable.
func isLDAPVariable(name string) bool {
	name, ok := strings.CutPrefix(name, ldapPrefix)
	others := []string{"ENABLE", "SERVER_STARTTLS", "SERVER_INSECURE", "TLS_SKIP_VERIFY", "COMMENT"}
	return ok && (ldapVariables[name] != "" || slices.Contains(others, name))
}

// translateLDAP converts MinIO's variables for an LDAP directory to minikv settings.
func (p *plan) translateLDAP() {
	v := p.vars
	if v[ldapPrefix+"ENABLE"] != "" && !v.On(ldapPrefix+"ENABLE") {
		return
	}
	for name, setting := range ldapVariables {
		if value := v[ldapPrefix+name]; value != "" {
			p.settings[setting] = value
		}
	}
	switch {
	case v.On(ldapPrefix + "SERVER_STARTTLS"):
		p.settings["MINIKV_LDAP_TLS"] = ldap.StartTLS
	case v.On(ldapPrefix + "SERVER_INSECURE"):
		p.settings["MINIKV_LDAP_TLS"] = ldap.NoTLS
	}
	if v.On(ldapPrefix + "TLS_SKIP_VERIFY") {
		p.settings["MINIKV_LDAP_TLS_SKIP_VERIFY"] = "true"
	}
	if p.caDir != "" && v[ldapPrefix+"SERVER_ADDR"] != "" {
		p.settings["MINIKV_LDAP_CA"] = filepath.Join(p.caDir, "CAs")
	}
}
