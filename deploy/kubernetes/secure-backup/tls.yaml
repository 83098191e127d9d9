apiVersion: apps/v1
kind: Deployment
metadata:
  name: millrace-backup
spec:
  template:
    spec:
      containers:
        - name: backup
          volumeMounts:
            - name: backup-tls
              mountPath: /etc/millrace-tls
            - name: restore-tls
              mountPath: /etc/millrace-restore
      volumes:
        # The other services have another certificate, because this one may read every topic.
        - name: backup-tls
          secret:
            secretName: millrace-backup-tls
        # The certificate of a super user. Create this Secret for a restore, and delete it afterwards.
        - name: restore-tls
          secret:
            secretName: millrace-restore-tls
            optional: true
