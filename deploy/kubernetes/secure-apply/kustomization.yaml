# ../apply for the nodes in ../secure. It also gives the services of ../secure-guests their rights.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../apply
configMapGenerator:
  - name: millrace-apply
    behavior: replace
    files:
      - default.properties
  - name: millrace-apply-resources
    behavior: merge
    files:
      - rights.yaml
patches:
  - path: tls.yaml
