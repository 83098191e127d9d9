# The backup as a client of the nodes in ../secure. docs/operate/backup-service.md lists the rights that its certificate needs.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../backup
configMapGenerator:
  - name: millrace-backup
    behavior: replace
    files:
      - default.properties
patches:
  - path: tls.yaml
