# The guests of ../secure-guests, and the REST proxy, with TLS and logins on their HTTP ports. The Secret millrace-guests-users has the users:
# docs/operate/kubernetes.md says what is in it, and which names the certificate in millrace-guests-tls needs.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../secure-guests
  - ../rest-proxy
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
  - name: millrace-rest-proxy
    behavior: replace
    files:
      - rest-proxy.properties
patches:
  - path: rest-proxy.yaml
    target:
      kind: Deployment
      name: millrace-rest-proxy
  - path: users.yaml
    target:
      kind: Deployment
  - path: policy.yaml
    target:
      kind: NetworkPolicy
      name: millrace-guests
