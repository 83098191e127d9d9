{{- /*
The first controller stores min.insync.replicas as a cluster default, which overrides the nodes' file from then on (KIP-966). So a Job
applies a changed value. Other upgrades leave the cluster default alone, since an operator may have set it.
*/}}
{{- $installed := (lookup "v1" "ConfigMap" .Release.Namespace "millrace").data }}
{{- with include "millrace.changedMinISR" (list . $installed) }}
  {{- $nodes := (include (print $.Template.BasePath "/statefulset-millrace.yaml") $ | fromYaml).spec.template.spec }}
  {{- $labels := dict "app.kubernetes.io/name" "millrace" "app.kubernetes.io/component" "settings" }}
apiVersion: batch/v1
kind: Job
metadata:
  name: millrace-min-isr
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{ toJson $labels }}
  annotations:
    helm.sh/hook: post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {{ merge $labels (default dict $.Values.nodes.podLabels) | toJson }}
    spec:
      restartPolicy: Never
      enableServiceLinks: false
      automountServiceAccountToken: false
      {{- pick $nodes "securityContext" "serviceAccountName" "imagePullSecrets" "nodeSelector" "tolerations" | toYaml | nindent 6 }}
      containers:
        - name: settings
          {{- pick (first $nodes.containers) "image" "imagePullPolicy" "securityContext" | toYaml | nindent 10 }}
          resources: {requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 256Mi}}
          args:
            - config
            - set
            - cluster
            - {{ quote . }}
            - --bootstrap-server=millrace.{{ $.Release.Namespace }}.svc:9092
  {{- if $.Values.tls.enabled }}
            - --property=security.protocol=SSL
            - --property=ssl.keystore.type=PEM
            - --property=ssl.keystore.location=/etc/millrace-tls/tls-combined.pem
            - --property=ssl.truststore.type=PEM
            - --property=ssl.truststore.location=/etc/millrace-tls/ca.crt
          volumeMounts:
            - {name: tls, mountPath: /etc/millrace-tls}
      volumes:
        - {name: tls, secret: {secretName: {{ quote $.Values.tls.secret }}}}
  {{- end }}
{{- end }}
