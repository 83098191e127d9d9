apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: every
spec:
  template:
    spec:
      containers:
        - name: millrace
          volumeMounts:
            - name: tls
              mountPath: /etc/millrace-tls
            - name: profile
              mountPath: /etc/xdg/millrace/profiles
      volumes:
        - name: tls
          secret:
            secretName: millrace-tls
        - name: profile
          configMap:
            name: millrace-profile
