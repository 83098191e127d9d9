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
            - name: tls
              mountPath: /etc/millrace-tls
      volumes:
        # Only a super user can create the first ACLs.
        - name: tls
          secret:
            secretName: millrace-tls
