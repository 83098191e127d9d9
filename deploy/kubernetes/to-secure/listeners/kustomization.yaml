# A second listener for clients and a second one for controllers, both with TLS, for the way from ../../nodes to ../../secure: see docs/operate/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: StatefulSet
      name: millrace|millrace-broker
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=listener.security.protocol.map=CLIENTS:SSL,CONTROLLER:SSL,DETOUR:SSL,CONTROLLER_DETOUR:SSL
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=controller.listener.names=CONTROLLER,CONTROLLER_DETOUR
      - op: add
        path: /spec/template/spec/containers/0/ports/-
        value: {name: detour, containerPort: 9095}
  - target:
      kind: StatefulSet
      name: millrace
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=listeners=CLIENTS://:9092,CONTROLLER://:9093,DETOUR://:9095,CONTROLLER_DETOUR://:9096
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=advertised.listeners=CLIENTS://${host:name}.millrace-nodes.${env:NAMESPACE}.svc:9092,CONTROLLER://${host:name}.millrace-nodes.${env:NAMESPACE}.svc:9093,DETOUR://${host:name}.millrace-nodes.${env:NAMESPACE}.svc:9095,CONTROLLER_DETOUR://${host:name}.millrace-nodes.${env:NAMESPACE}.svc:9096
  - target:
      kind: StatefulSet
      name: millrace-broker
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=listeners=CLIENTS://:9092,DETOUR://:9095
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --override=advertised.listeners=CLIENTS://${host:name}.millrace-nodes.${env:NAMESPACE}.svc:9092,DETOUR://${host:name}.millrace-nodes.${env:NAMESPACE}.svc:9095
  - target:
      kind: Service
      name: millrace
    patch: |-
      - op: add
        path: /spec/ports/-
        value: {name: detour, port: 9095, targetPort: detour}
  - target:
      kind: NetworkPolicy
      name: millrace
    patch: |-
      - op: add
        path: /spec/ingress/0/ports/-
        value: {port: 9095}
      - op: add
        path: /spec/ingress/1/ports/-
        value: {port: 9096}
