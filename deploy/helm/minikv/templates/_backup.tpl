{{/*
The parts of a pod that backups need, as YAML with the keys settings, env, mounts and volumes.
Values that are reused from an older chart have no defaults for backup.
*/}}
{{- define "minikv.backup" -}}
{{- $b := .Values.backup | default dict }}
{{- $lock := and $b.lock (ne (toString $b.lock) "off") }}
{{- if and $b.url $b.existingClaim }}
{{- fail "backup: url and existingClaim are both set; allowed: one repository" }}
{{- else if not (or $b.url $b.existingClaim) }}
{{- if or $b.passphraseSecret $b.credentialsSecret }}
{{- fail "backup: there is no repository; set backup.url or backup.existingClaim" }}
{{- end }}
{{- else if not $b.passphraseSecret }}
{{- fail "backup.passphraseSecret: it is required; name a Secret with the key passphrase" }}
{{- else if and $b.url (not $b.credentialsSecret) }}
{{- fail "backup.credentialsSecret: it is required with backup.url; name a Secret with the keys accessKey and secretKey" }}
{{- else if and $b.existingClaim $lock }}
{{- fail "backup.lock: a directory has no object lock; use backup.url" }}
{{- else }}
settings:
  backup.to: {{ $b.url | default "/backup" | quote }}
  backup.password-file: /backup-passphrase/passphrase
  {{- range $key, $value := pick $b "every" "keep" "lock" "limit" }}
  {{- /* YAML reads an unquoted off as false. */}}
  {{- if kindIs "bool" $value }}
  backup.{{ $key }}: "off"
  {{- else if $value }}
  backup.{{ $key }}: {{ include "minikv.text" $value | quote }}
  {{- end }}
  {{- end }}
  {{- if $b.caSecret }}
  backup.ca: /backup-ca/ca.crt
  {{- end }}
{{- if $b.url }}
env:
  - name: MINIKV_BACKUP_ACCESS_KEY
    valueFrom: {secretKeyRef: {name: {{ quote $b.credentialsSecret }}, key: accessKey}}
  - name: MINIKV_BACKUP_SECRET_KEY
    valueFrom: {secretKeyRef: {name: {{ quote $b.credentialsSecret }}, key: secretKey}}
{{- end }}
mounts:
  - {name: backup-passphrase, mountPath: /backup-passphrase, readOnly: true}
  {{- if $b.caSecret }}
  - {name: backup-ca, mountPath: /backup-ca, readOnly: true}
  {{- end }}
  {{- if $b.existingClaim }}
  - {name: backup, mountPath: /backup}
  {{- end }}
volumes:
  - name: backup-passphrase
    secret: {secretName: {{ quote $b.passphraseSecret }}, items: [{key: passphrase, path: passphrase}]}
  {{- with $b.caSecret }}
  - name: backup-ca
    secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}
  {{- end }}
  {{- with $b.existingClaim }}
  - {name: backup, persistentVolumeClaim: {claimName: {{ quote . }}}}
  {{- end }}
{{- end }}
{{- end }}
