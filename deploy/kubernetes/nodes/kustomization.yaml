# Three nodes, each a broker and a controller.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - nodes.yaml
  - services.yaml
  - access.yaml
configMapGenerator:
  - name: millrace
    files:
      - server.properties
  # `millrace storage random-uuid` prints an id for your cluster. It never changes: nodes refuse the directories of another one.
  - name: millrace-cluster
    literals:
      - id=hbOvxMKCRmO8ZDvNs3AlwQ
    # The volumes stay after `helm uninstall`, so their id stays too.
    options:
      annotations:
        helm.sh/resource-policy: keep
