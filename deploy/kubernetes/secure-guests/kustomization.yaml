# The schema registry, the workers and the console as clients of the nodes in ../secure. The Secret millrace-guests-tls has their certificate:
# docs/operate/kubernetes.md says what is in it, and what it has to be allowed.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../registry
  - ../connect
  - ../console
  - policy.yaml
configMapGenerator:
  - name: millrace-registry
    behavior: replace
    files:
      - registry.properties
  - name: millrace-connect
    behavior: replace
    files:
      - connect.properties
  - name: millrace-console
    behavior: replace
    files:
      - console.properties
patches:
  - path: tls.yaml
    target:
      kind: Deployment
  - path: namespace.yaml
    target:
      kind: Deployment
      name: millrace-registry|millrace-connect
