# Backs the cluster up. It needs a location in MILLRACE_BACKUP: docs/operate/backup-service.md has the patch that sets it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - backup.yaml
configMapGenerator:
  - name: millrace-backup
    files:
      - default.properties
