{{/* Names leave room for what Kubernetes adds to that of a StatefulSet. */}}
{{- define "minikv.name" -}}
{{- $name := printf "%s-%s" .Release.Name .Chart.Name }}
{{- if contains .Chart.Name .Release.Name }}{{ $name = .Release.Name }}{{ end }}
{{- $name | trunc 50 | trimSuffix "-" }}
{{- end }}

{{- define "minikv.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "minikv.labels" -}}
{{ include "minikv.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- define "minikv.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "minikv.secret" -}}
{{ .Values.auth.existingSecret | default (include "minikv.name" .) }}
{{- end }}

{{/* The Secret with the certificate for clients; empty: no TLS. */}}
{{- define "minikv.tls" -}}
{{- if .Values.tls.secretName }}{{ .Values.tls.secretName }}{{ else if .Values.tls.issuer }}{{ include "minikv.name" . }}-tls{{ end }}
{{- end }}

{{/* How many nodes found the cluster: an odd number, since an even one outlasts no more losses. */}}
{{- define "minikv.founders" -}}
{{- $n := min .Values.coordinators .Values.replicas | int }}
{{- if eq (mod $n 2) 0 }}{{ sub $n 1 }}{{ else }}{{ $n }}{{ end }}
{{- end }}

{{/* How many disks a node has. Values that are reused from an older chart do not say. */}}
{{- define "minikv.disks" -}}
{{ .Values.storage.disks | default 1 | int }}
{{- end }}

{{/* The names of a node's claims, separated by spaces: data, data2, data3 and so on. */}}
{{- define "minikv.claims" -}}
data{{ range untilStep 2 (add1 (include "minikv.disks" .) | int) 1 }} data{{ . }}{{ end }}
{{- end }}

{{/*
The directory for temporary files; empty if the values provide one. An emptyDir would make
kubectl drain refuse to evict the pod.
*/}}
{{- define "minikv.tmp" -}}
{{- $dir := "/data/minikv" }}
{{- range .Values.extraEnv }}
{{- if eq .name "TMPDIR" }}{{ $dir = "" }}{{ end }}
{{- end }}
{{- range .Values.extraVolumeMounts }}
{{- if eq (clean .mountPath) "/tmp" }}{{ $dir = "" }}{{ end }}
{{- end }}
{{- $dir }}
{{- end }}

{{/* A value as the environment takes it; large numbers must not become 1e+06. */}}
{{- define "minikv.text" -}}
{{- if kindIs "slice" . }}{{ join "," . }}
{{- else if and (kindIs "float64" .) (eq (floor .) .) }}{{ int64 . }}
{{- else }}{{ . }}{{ end }}
{{- end }}

{{/*
All settings as variables. Nothing here may depend on the number of nodes beyond the founders, so
that more nodes leave those that run alone.
*/}}
{{- define "minikv.env" -}}
{{- $name := include "minikv.name" . }}
{{- $founders := list }}
{{- range $i := until (include "minikv.founders" . | int) }}
{{- $founders = append $founders (printf "%s-%d=%s-%d.%s-nodes:5001" $name $i $name $i $name) }}
{{- end }}
{{- $own := dict
  "cluster" (join "," $founders)
  "cluster-tls" (ternary "/cluster-tls" "auto" (ne .Values.clusterTLS.secretName ""))
  "data" "/data/minikv"
  "replication" (min 3 (mul .Values.replicas (include "minikv.disks" .)))
  "rest" "0.0.0.0:5000"
  "roles" "auto"
  "rpc" "0.0.0.0:5001"
  "rpc-advertise" (printf "$(MINIKV_NODE).%s-nodes:5001" $name)
  "s3" "0.0.0.0:9000" }}
{{- $disks := include "minikv.disks" . | int }}
{{- if gt $disks 1 }}
{{- $paths := list }}
{{- range splitList " " (include "minikv.claims" .) }}{{ $paths = append $paths (printf "/%s/minikv" .) }}{{ end }}
{{- $own = merge $own (dict "disks.paths" $paths) }}
{{- end }}
{{- with .Values.storage.code }}
{{- $k := regexFind "^[0-9]+" . | int }}
{{- $m := regexFind "[0-9]+$" . | int }}
{{- $all := mul $disks $.Values.replicas }}
{{- if or (gt $m $k) (gt (add $k $m) (min 16 $all)) }}
{{- fail (printf "storage.code: %s with %d disks in all; allowed: K+M with M at most K, and K+M at most 16 and at most replicas times storage.disks" . $all) }}
{{- end }}
{{- $own = merge $own (dict "code" .) }}
{{- end }}
{{- if include "minikv.tls" . }}
{{- $own = merge $own (dict "tls-cert" "/tls/tls.crt" "tls-key" "/tls/tls.key" "endpoint" "https://localhost:5000" "ca-cert" "/tls/tls.crt") }}
{{- end }}
{{- if and .Values.ingress.enabled .Values.ingress.consoleHost }}
{{- $scheme := ternary "https" "http" (ne .Values.ingress.tlsSecretName "") }}
{{- $own = merge $own (dict "console.address" "0.0.0.0:9001" "console.url" (printf "%s://%s/" $scheme .Values.ingress.consoleHost)) }}
{{- $own = merge $own (dict "s3-url" (printf "%s://%s" $scheme (first .Values.ingress.hosts))) }}
{{- end }}
{{- $backup := include "minikv.backup" . | fromYaml }}
{{- $own = merge $own ($backup.settings | default dict) -}}
- name: MINIKV_NODE
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: MINIKV_ZONE
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ .Values.zoneLabel }}']"}}
{{- range $key, $value := merge (deepCopy .Values.settings) $own }}
- name: MINIKV_{{ $key | upper | replace "-" "_" | replace "." "_" }}
  value: {{ include "minikv.text" $value | quote }}
{{- end }}
{{- with include "minikv.tmp" . }}
- name: TMPDIR
  value: {{ quote . }}
{{- end }}
{{- with $backup.env }}
{{ toYaml . }}
{{- end }}
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* A size in bytes: Kubernetes writes 1024Gi as 1Ti. */}}
{{- define "minikv.bytes" -}}
{{- $unit := regexFind "[A-Za-z]*$" . }}
{{- $units := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18
  "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60 }}
{{- mulf (trimSuffix $unit .) (get $units $unit) | int64 }}
{{- end }}

{{/*
What to do first when storage changes, since Kubernetes refuses that in a StatefulSet. .before is
the spec of the one that there is.
*/}}
{{- define "minikv.storage" -}}
{{- $name := include "minikv.name" .root }}
{{- $namespace := .root.Release.Namespace }}
{{- $new := .root.Values.storage }}
{{- $nodes := int .before.replicas }}
{{- $claims := .before.volumeClaimTemplates | default list }}
{{- $disks := include "minikv.disks" .root | int }}
{{- if and $claims (ne (len $claims) $disks) -}}
storage.disks: {{ $disks }}, and the nodes have {{ len $claims }}. Kubernetes does not change the claims of a StatefulSet.
{{- if lt $disks (len $claims) }} First drain and remove the last disks of each node (minikv disk drain, minikv disk remove).
{{- else }} After the upgrade, add each new disk with minikv disk add /dataN/minikv --node NODE.
{{- end }}
Remove the StatefulSet, whose pods go on, and upgrade again:

  kubectl -n {{ $namespace }} delete statefulset {{ $name }} --cascade=orphan
{{- else if $claims }}
{{- with first $claims }}
{{- $more := sub (include "minikv.bytes" $new.size) (include "minikv.bytes" .spec.resources.requests.storage) }}
{{- if or $more (ne $new.className (.spec.storageClassName | default "")) -}}
storage: Kubernetes does not change the claims of a StatefulSet.
{{- if gt $more 0 }} Make them larger yourself, if their class allows it:

  kubectl -n {{ $namespace }} patch pvc{{ range $claim := $claims }}{{ range $i := until $nodes }} {{ $claim.metadata.name }}-{{ $name }}-{{ $i }}{{ end }}{{ end }} \
    -p '{"spec":{"resources":{"requests":{"storage":"{{ $new.size }}"}}}}'
{{ else }} Only nodes that come can have others.
{{ end }}
Then remove the StatefulSet, whose pods go on, and upgrade again:

  kubectl -n {{ $namespace }} delete statefulset {{ $name }} --cascade=orphan
{{- end }}
{{- end }}
{{- end }}
{{- end }}
