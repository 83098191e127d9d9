apiVersion: apps/v1
kind: Deployment
metadata:
  name: millrace-connect-java
spec:
  template:
    spec:
      containers:
        - name: connect
          # Java's worker asks for a login at /health too.
          startupProbe:
            httpGet: null
            tcpSocket:
              port: http
          readinessProbe:
            httpGet: null
            tcpSocket:
              port: http
          volumeMounts:
            - name: users
              mountPath: /etc/millrace-users
      volumes:
        - name: users
          secret:
            secretName: millrace-guests-users
