# The job is NAMESPACE/millrace.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: millrace
  labels:
    app.kubernetes.io/name: millrace
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: millrace
      app.kubernetes.io/component: node
  podMetricsEndpoints:
    - port: http
      path: /metrics
      # A new pod has another address and the same name, so its series continue.
      relabelings:
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
---
# It finds no pod in a cluster without a backup.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: millrace-backup
  labels:
    app.kubernetes.io/name: millrace
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: millrace
      app.kubernetes.io/component: backup
  podMetricsEndpoints:
    - port: http
      path: /metrics
      # A new pod has another name. Its series must continue, or the former pod would count as a backup that has stopped.
      relabelings:
        - action: replace
          sourceLabels: [__meta_kubernetes_namespace]
          targetLabel: instance
