# The HTTP port has no TLS, and its clients act with the rights of the services. So only the console and pods with the label reach it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: millrace-connect-java
  labels:
    app.kubernetes.io/name: millrace
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: millrace
      app.kubernetes.io/component: connect-java
  policyTypes: ["Ingress"]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: millrace
              app.kubernetes.io/component: console
        - podSelector:
            matchLabels:
              millrace.io/guests: "true"
      ports:
        - port: http
