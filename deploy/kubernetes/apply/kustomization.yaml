# Keeps topics, users, schemas and connectors as the files of the ConfigMap millrace-apply-resources declare them.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - apply.yaml
configMapGenerator:
  - name: millrace-apply
    files:
      - default.properties
  - name: millrace-apply-resources
    files:
      - resources.yaml
