# Port 9097 of the nodes in ../secure, where clients log in with a password. List this directory under `components`, after ../brokers.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: StatefulSet
      name: millrace|millrace-broker
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/ports/-
        value: {name: scram, containerPort: 9097}
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=listener.security.protocol.map=CLIENTS:SSL,CONTROLLER:SSL,SCRAM:SASL_SSL
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=listener.name.scram.sasl.enabled.mechanisms=SCRAM-SHA-512
  - target:
      kind: StatefulSet
      name: millrace
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=listeners=CLIENTS://:9092,CONTROLLER://:9093,SCRAM://:9097
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=advertised.listeners=CLIENTS://${host:name}.millrace-nodes.${env:NAMESPACE}.svc:9092,CONTROLLER://${host:name}.millrace-nodes.${env:NAMESPACE}.svc:9093,SCRAM://${host:name}.millrace-nodes.${env:NAMESPACE}.svc:9097
  - target:
      kind: StatefulSet
      name: millrace-broker
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=listeners=CLIENTS://:9092,SCRAM://:9097
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=advertised.listeners=CLIENTS://${host:name}.millrace-nodes.${env:NAMESPACE}.svc:9092,SCRAM://${host:name}.millrace-nodes.${env:NAMESPACE}.svc:9097
  - target:
      kind: Service
      name: millrace|millrace-nodes
    patch: |-
      - op: add
        path: /spec/ports/-
        value: {name: scram, port: 9097, targetPort: scram}
  - target:
      kind: NetworkPolicy
      name: millrace
    patch: |-
      - op: add
        path: /spec/ingress/0/ports/-
        value: {port: scram}
