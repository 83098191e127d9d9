# ../secure-connect-java with the logins of ../secure-http, in place of it. The port has no TLS: Java's HTTP server does not read PEM.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../secure-connect-java
configMapGenerator:
  - name: millrace-connect-java
    behavior: replace
    files:
      - connect.properties
      - jaas.conf
patches:
  - path: users.yaml
  - target:
      kind: Deployment
      name: millrace-connect-java
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/command/-
        value: -Djava.security.auth.login.config=/etc/millrace/jaas.conf
