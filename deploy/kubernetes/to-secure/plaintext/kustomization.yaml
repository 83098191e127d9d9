# The usual ports stay without TLS, and their clients keep all rights. List it after ../listeners.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configMapGenerator:
  - name: millrace-profile
    behavior: replace
    literals:
      - default.properties=security.protocol=PLAINTEXT
patches:
  - target:
      kind: StatefulSet
      name: millrace|millrace-broker
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=listener.security.protocol.map=CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT,DETOUR:SSL,CONTROLLER_DETOUR:SSL
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=super.users=User:millrace;User:admin;User:ANONYMOUS
