{{/* Is not empty if the pod of `millrace apply` has work. */}}
{{- define "millrace.applies" }}
  {{- with .Values.apply }}
    {{- if or .topics .users .schemas .connectors (and .serviceRights $.Values.tls.enabled) }}true{{ end }}
  {{- end }}
{{- end }}

{{/* (list $ NAME SPECS): the resources of the value NAME, as a file of `millrace apply`. That command checks their fields. */}}
{{- define "millrace.specs" }}
  {{- $root := index . 0 }}{{ $value := index . 1 }}
  {{- $kinds := dict "apply.topics" "KafkaTopic" "apply.users" "KafkaUser" "apply.schemas" "Schema" "apply.connectors" "KafkaConnector" }}
  {{- $kind := get $kinds $value }}
  {{- $version := eq $kind "Schema" | ternary "millrace.io/v1" "kafka.strimzi.io/v1" }}
  {{- range $name, $spec := deepCopy (default dict (index . 2)) }}
    {{- if $spec.config }}
      {{- $config := dict }}
      {{- include "millrace.flatten" (list $config (print $value "." $name ".config") "" $spec.config) }}
      {{- $_ := set $spec "config" $config }}
    {{- end }}
    {{- if and $spec.authentication (ne (toString $spec.state) "absent") }}
      {{- include "millrace.authentication" (list $root $name $spec.authentication) }}
    {{- end }}
    {{- print "---\n" (toYaml (dict "apiVersion" $version "kind" $kind "metadata" (dict "name" $name) "spec" $spec) | trimSuffix "\n") "\n" }}
  {{- end }}
{{- end }}

{{/* (list $ USER AUTHENTICATION): adds the place of the password, and refuses a user that could not log in. */}}
{{- define "millrace.authentication" }}
  {{- $root := index . 0 }}{{ $user := index . 1 }}{{ $login := index . 2 }}
  {{- if ne (toString $login.type) "scram-sha-512" }}
    {{- fail (printf "apply.users.%s.authentication.type is scram-sha-512. For a certificate with CN=%[1]s, leave authentication out" $user) }}
  {{- else if not ($root.Values.scram).enabled }}
    {{- fail (printf "apply.users.%s has a password, which needs scram.enabled" $user) }}
  {{- else if not $login.password }}
    {{- $_ := set $login "password" (printf "${dir:/etc/millrace-passwords:%s}" $user) }}
  {{- else if not (hasPrefix "${" (toString $login.password)) }}
    {{- fail (printf "apply.users.%s has authentication.password; put it into the Secret of apply.passwordsSecret, as the key %[1]s" $user) }}
  {{- end }}
{{- end }}

{{/* (list $ FILE): the first rights of the services, which FILE has, and those of the backup. An entry of apply.users replaces them. */}}
{{- define "millrace.rights" }}
  {{- $v := (first .).Values }}
  {{- $declared := default dict $v.apply.users }}
  {{- $services := or $v.registry.enabled $v.connect.enabled $v.connectJava.enabled $v.console.enabled $v.restProxy.enabled }}
  {{- if and $v.tls.enabled $v.apply.serviceRights }}
    {{- if and $services (not (hasKey $declared "guests")) }}
      {{- last . }}
    {{- end }}
    {{- if and $v.backup.enabled (not (hasKey $declared "backup")) -}}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata:
  name: backup
  annotations:
    millrace.io/create-only: "true"
spec:
  authorization:
    type: simple
    acls:
      - {resource: {type: topic, name: "*"}, operations: [Read, DescribeConfigs]}
      - {resource: {type: group, name: "*"}, operations: [Describe, DescribeConfigs]}
      - {resource: {type: transactionalId, name: "*"}, operations: [Describe]}
      - {resource: {type: cluster}, operations: [Describe, DescribeConfigs]}
    {{- end }}
  {{- end }}
{{- end }}
