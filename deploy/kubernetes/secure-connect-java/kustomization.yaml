# ../connect-java for the nodes in ../secure, with the certificate of the services.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../connect-java
  - policy.yaml
configMapGenerator:
  - name: millrace-connect-java
    behavior: replace
    files:
      - connect.properties
patches:
  - path: tls.yaml
