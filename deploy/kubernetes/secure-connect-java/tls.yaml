apiVersion: apps/v1
kind: Deployment
metadata:
  name: millrace-connect-java
spec:
  template:
    spec:
      containers:
        - name: connect
          volumeMounts:
            - name: tls
              mountPath: /etc/millrace-tls
      volumes:
        - name: tls
          secret:
            secretName: millrace-guests-tls
