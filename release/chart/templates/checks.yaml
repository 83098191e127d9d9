{{- /* Values that do not go together. */}}
{{- $tls := .Values.tls }}
{{- if and $tls.logins (not $tls.enabled) }}
  {{- fail "tls.logins needs tls.enabled" }}
{{- end }}
{{- if and .Values.restProxy.enabled $tls.enabled (not $tls.logins) }}
  {{- fail "restProxy.enabled with tls.enabled needs tls.logins: without a login, all pods would have the rights of the proxy" }}
{{- end }}
{{- if and (.Values.scram).enabled (not $tls.enabled) }}
  {{- fail "scram.enabled needs tls.enabled" }}
{{- end }}
{{- if and $tls.kafkaUsers (not (and $tls.logins (.Values.scram).enabled)) }}
  {{- fail "tls.kafkaUsers needs scram.enabled and tls.logins" }}
{{- end }}
{{- with .Values.apply }}
  {{- if gt (int .replicas) 1 }}
    {{- fail "apply.replicas is 0 or 1: two processes would undo each other's changes" }}
  {{- else if and .replicas .schemas (not $.Values.registry.enabled) }}
    {{- fail "apply.schemas needs registry.enabled" }}
  {{- else if and .replicas .connectors (not $.Values.connect.enabled) }}
    {{- fail "apply.connectors needs connect.enabled" }}
  {{- else if and .users (not $tls.enabled) }}
    {{- fail "apply.users needs tls.enabled: without it, no client logs in and no ACL acts" }}
  {{- else if and .serviceRights (not $tls.enabled) }}
    {{- fail "apply.serviceRights needs tls.enabled" }}
  {{- end }}
  {{- include "millrace.checkRights" $ }}
  {{- if $tls.kafkaUsers }}
    {{- include "millrace.checkWildcards" $ }}
  {{- end }}
{{- end }}
{{- if (.Values.backup).enabled }}
  {{- $backup := .Values.backup }}
  {{- if not $backup.url }}
    {{- fail "backup.enabled needs backup.url, such as s3://BUCKET/PREFIX" }}
  {{- else if not (or (hasPrefix "s3://" $backup.url) $backup.volumeMounts) }}
    {{- fail "backup.url is s3://BUCKET/PREFIX, or a directory of backup.volumeMounts" }}
  {{- else if gt (int $backup.replicas) 1 }}
    {{- fail "backup.replicas is 0 or 1: one process writes a backup" }}
  {{- else if eq (toString $backup.serviceAccountName) "millrace" }}
    {{- fail "backup.serviceAccountName is the account of the nodes, which could then delete the backup; give it another" }}
  {{- end }}
{{- end }}
{{- if (.Values.outside).enabled }}
  {{- if not $tls.enabled }}
    {{- fail "outside.enabled needs tls.enabled: without it, any client that reaches the machines may read, write and delete everything" }}
  {{- end }}
  {{- $pods := add 3 (ternary .Values.brokers.replicas 0 (not (not .Values.brokers.enabled))) }}
  {{- $ports := required (include "millrace.missing" "outside.ports") .Values.outside.ports }}
  {{- if lt (len $ports) $pods }}
    {{- fail (printf "outside.ports has %d ports for %d nodes and brokers; each needs one" (len $ports) $pods) }}
  {{- end }}
  {{- range $ports }}
    {{- if eq (int .) (int $.Values.outside.bootstrapPort) }}
      {{- fail (printf "outside.ports has %d, which is outside.bootstrapPort" (int .)) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* Changes that a running cluster does not survive. `helm template` finds no objects here. */}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace "millrace-cluster" }}
  {{- if ne .data.id (include "millrace.clusterId" $) }}
    {{- $claims := (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace "").items }}
    {{- include "millrace.refuseOtherId" (list .data.id $claims (lookup "apps/v1" "StatefulSet" $.Release.Namespace "millrace")) }}
  {{- end }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace "millrace" }}
  {{- $secure := false }}
  {{- range .spec.template.spec.volumes }}
    {{- $secure = or $secure (eq .name "tls") }}
  {{- end }}
  {{- if ne $secure (not (not $tls.enabled)) }}
    {{- fail (print "tls.enabled cannot change while the nodes run: those with TLS cannot talk to those without. Stop them first; their volumes stay: "
      "kubectl -n " $.Release.Namespace " delete statefulset -l app.kubernetes.io/name=millrace --cascade=foreground") }}
  {{- end }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace "millrace-broker" }}
  {{- if and (not $.Values.brokers.enabled) (or .spec.replicas .status.replicas) }}
    {{- fail "brokers.enabled=false would stop brokers that have replicas. Set brokers.replicas=0 first, and wait until their pods are gone" }}
  {{- end }}
{{- end }}
