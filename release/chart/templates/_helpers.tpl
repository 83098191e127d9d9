{{- define "millrace.clusterId" -}}
{{ required "clusterId is required, and never changes. For a new cluster: --set clusterId=$(millrace storage random-uuid)" .Values.clusterId }}
{{- end }}

{{- define "millrace.image" -}}
{{ required (include "millrace.missing" "image.repository") .Values.image.repository }}:
{{- default .Chart.AppVersion .Values.image.tag | toJson | trimAll "\"" }}
{{- end }}

{{- define "millrace.missing" -}}
{{ . }} has no value. If it is new in this chart, use --reset-then-reuse-values in place of --reuse-values
{{- end }}

{{/* (list $ TEMPLATE…): the sum of the data of these ConfigMaps. */}}
{{- define "millrace.checksum" }}
  {{- $root := first . }}
  {{- $data := list }}
  {{- range rest . }}
    {{- $data = append $data (include (print $root.Template.BasePath "/" .) $root | fromYaml).data }}
  {{- end }}
  {{- toJson $data | sha256sum }}
{{- end }}

{{- define "millrace.outsidePorts" }}
  {{- range $pod, $port := .Values.outside.ports }}
OUTSIDE_PORT_{{ $pod }}: "{{ int $port }}"
  {{- end }}
{{- end }}

{{/*
(list OUT NAME PREFIX SETTINGS): puts settings into the dict OUT, as text. Nested keys are joined by dots, because --set nests
log.retention.hours, and a list is joined by commas. toJson writes 604800000 where toString writes 6.048e+08.
*/}}
{{- define "millrace.flatten" }}
  {{- $out := index . 0 }}{{ $name := index . 1 }}{{ $prefix := index . 2 }}
  {{- range $key, $value := index . 3 }}
    {{- $key = print $prefix $key }}
    {{- if kindIs "map" $value }}
      {{- include "millrace.flatten" (list $out $name (print $key ".") $value) }}
    {{- else if not (regexMatch `^[^\s=:#!\\]+$` $key) }}
      {{- fail (printf "%s has %q, which is not the name of a setting" $name $key) }}
    {{- else if kindIs "invalid" $value }}
      {{- fail (printf "%s has no value for %s; write \"\" for an empty one" $name $key) }}
    {{- else if and (kindIs "float64" $value) (gt $value 9e15) }}
      {{- fail (printf "%s has a number for %s that Helm rounds; put it in quotes" $name $key) }}
    {{- else if hasKey $out $key }}
      {{- fail (printf "%s has %s twice, once with dots and once nested; with --set, write %s" $name $key (replace "." `\.` $key)) }}
    {{- else }}
      {{- $items := list }}
      {{- range kindIs "slice" $value | ternary $value (list $value) }}
        {{- $items = append $items (kindIs "string" . | ternary . (toJson .)) }}
      {{- end }}
      {{- $_ := set $out $key (join "," $items) }}
    {{- end }}
  {{- end }}
{{- end }}

{{/* (list $ NAME SETTINGS FILE): a properties file with these settings in place of its own, and without the guests that are off. */}}
{{- define "millrace.properties" }}
  {{- $values := (first .).Values }}
  {{- $settings := dict }}
  {{- include "millrace.flatten" (list $settings (index . 1) "" (index . 2)) }}
  {{- if and $values.tls.kafkaUsers (contains "\nauthentication.kafka." (index . 3)) }}
    {{- include "millrace.asOnTheNodes" (list $values $settings (index . 3)) }}
  {{- end }}
  {{- range splitList "\n" (trimSuffix "\n" (index . 3)) }}
    {{- $noRegistry := and (hasPrefix "schema.registry." .) (not $values.registry.enabled) }}
    {{- $noConnect := and (hasPrefix "connect." .) (not $values.connect.enabled) }}
    {{- if not (or (hasKey $settings (regexFind "^[^=]*" .)) $noRegistry $noConnect) }}
      {{- print . "\n" }}
    {{- end }}
  {{- end }}
  {{- range $key, $value := $settings }}
    {{- print $key "=" ($value | replace `\` `\\` | replace "\n" `\n` | replace "\r" `\r`) "\n" }}
  {{- end }}
{{- end }}

{{/* (list VALUES SETTINGS FILE): gives a service the nodes' super users and mapping rules, unless its SETTINGS have their own. */}}
{{- define "millrace.asOnTheNodes" }}
  {{- $nodes := dict }}{{ $settings := index . 1 }}{{ $file := index . 2 }}
  {{- include "millrace.flatten" (list $nodes "nodes.settings" "" (first .).nodes.settings) }}
  {{- range $key, $value := pick $nodes "super.users" "ssl.principal.mapping.rules" }}
    {{- if and (contains (print "\n" $key "=") $file) (not (hasKey $settings $key)) }}
      {{- $_ := set $settings $key $value }}
    {{- end }}
  {{- end }}
{{- end }}

{{/* (list $ KEY…): fails if nodes.settings has one of these. */}}
{{- define "millrace.refuseSettings" }}
  {{- $settings := dict }}
  {{- include "millrace.flatten" (list $settings "nodes.settings" "" (first .).Values.nodes.settings) }}
  {{- range rest . }}
    {{- if hasKey $settings . }}
      {{- fail (printf "nodes.settings has %s, which brokers.enabled, outside.enabled or scram.enabled overrides; remove it" .) }}
    {{- end }}
  {{- end }}
{{- end }}

{{/*
(list ID CLAIMS NODES): decides about a clusterId that differs from the ID of the last install. NODES is the StatefulSet.
While it has no ready pod, the ID itself may be the mistake, so it can change. The nodes refuse a wrong one.
*/}}
{{- define "millrace.refuseOtherId" }}
  {{- $id := index . 0 }}{{ $nodes := index . 2 }}
  {{- $volumes := list }}
  {{- range index . 1 }}
    {{- if regexMatch `^data-millrace-(broker-)?\d+$` .metadata.name }}
      {{- $volumes = append $volumes .metadata.name }}
    {{- end }}
  {{- end }}
  {{- if ($nodes.status).readyReplicas }}
    {{- fail (printf "clusterId is %s in this cluster, and never changes: the nodes would refuse their volumes" $id) }}
  {{- else if and $volumes (not $nodes) }}
    {{- fail (print "the volumes " (join ", " $volumes) " were last installed with another id. To keep their records: --set clusterId=" $id
      ". For a new cluster, use another namespace") }}
  {{- end }}
{{- end }}

{{/*
(list $ DATA): min.insync.replicas=N, if that differs from the DATA of the installed ConfigMap. `helm template` has no DATA, and a sync
must not replace a value that an operator has set. So there it is what nodes.settings names, and only with --is-upgrade.
*/}}
{{- define "millrace.changedMinISR" }}
  {{- $root := first . }}{{ $installed := last . }}{{ $settings := dict }}{{ $line := `(?m)^min\.insync\.replicas=\d+$` }}
  {{- include "millrace.flatten" (list $settings "nodes.settings" "" $root.Values.nodes.settings) }}
  {{- $data := (include (print $root.Template.BasePath "/configmap-millrace.yaml") $root | fromYaml).data }}
  {{- $wanted := regexFind $line (get $data "server.properties") }}
  {{- if $installed }}
    {{- if ne $wanted (regexFind $line (get $installed "server.properties")) }}{{ $wanted }}{{ end }}
  {{- else if and $root.Release.IsUpgrade (hasKey $settings "min.insync.replicas") }}
    {{- $wanted }}
  {{- end }}
{{- end }}
