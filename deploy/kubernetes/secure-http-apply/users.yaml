apiVersion: apps/v1
kind: Deployment
metadata:
  name: millrace-apply
spec:
  template:
    spec:
      containers:
        - name: apply
          volumeMounts:
            - name: users
              mountPath: /etc/millrace-users
      volumes:
        - name: users
          secret:
            secretName: millrace-guests-users
