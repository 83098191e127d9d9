# The three nodes with TLS. Clients and nodes show certificates, and access control lists say what clients may do. The Secret millrace-tls has
# the certificate of the nodes: docs/operate/kubernetes.md says what is in it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../nodes
configMapGenerator:
  - name: millrace
    behavior: replace
    files:
      - server.properties
  - name: millrace-profile
    files:
      - default.properties
patches:
  - path: tls.yaml
    target:
      kind: StatefulSet
