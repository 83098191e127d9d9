# ../scram and ../outside together, in place of both. Clients outside log in with a password, or with a certificate if OUTSIDE_PROTOCOL is SSL.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
components:
  - ../outside
  - ../scram
# The last --override of a key applies.
patches:
  - target:
      kind: StatefulSet
      name: millrace|millrace-broker
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: OUTSIDE_PROTOCOL, value: SASL_SSL}
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=listener.security.protocol.map=CLIENTS:SSL,CONTROLLER:SSL,SCRAM:SASL_SSL,OUTSIDE:$(OUTSIDE_PROTOCOL)
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=listener.name.outside.sasl.enabled.mechanisms=SCRAM-SHA-512
  - target:
      kind: StatefulSet
      name: millrace
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=listeners=CLIENTS://:9092,CONTROLLER://:9093,SCRAM://:9097,OUTSIDE://:9094
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=advertised.listeners=CLIENTS://${host:name}.millrace-nodes.${env:NAMESPACE}.svc:9092,CONTROLLER://${host:name}.millrace-nodes.${env:NAMESPACE}.svc:9093,SCRAM://${host:name}.millrace-nodes.${env:NAMESPACE}.svc:9097,OUTSIDE://${env:HOST_IP}:${env:OUTSIDE_PORT_$(POD_INDEX)}
  - target:
      kind: StatefulSet
      name: millrace-broker
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=listeners=CLIENTS://:9092,SCRAM://:9097,OUTSIDE://:9094
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=advertised.listeners=CLIENTS://${host:name}.millrace-nodes.${env:NAMESPACE}.svc:9092,SCRAM://${host:name}.millrace-nodes.${env:NAMESPACE}.svc:9097,OUTSIDE://${env:HOST_IP}:${env:OUTSIDE_PORT_$(POD_INDEX)}
