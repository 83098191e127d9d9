apiVersion: apps/v1
kind: Deployment
metadata:
  name: millrace-backup
  labels:
    app.kubernetes.io/name: millrace
    app.kubernetes.io/component: backup
spec:
  # One process writes a backup, so the old pod ends before the new one starts.
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: millrace
      app.kubernetes.io/component: backup
  template:
    metadata:
      labels:
        app.kubernetes.io/name: millrace
        app.kubernetes.io/component: backup
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: backup
          image: millrace
          args:
            - backup
            - run
            - --metrics=:9646
          env:
            # The location, which has no default.
            - name: MILLRACE_BACKUP
            - name: XDG_CONFIG_HOME
              value: /etc
            - name: TMPDIR
              value: /var/cache/millrace
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          # AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. No other pod gets them. A role or a directory needs none.
          envFrom:
            - secretRef:
                name: millrace-backup-key
                optional: true
          ports:
            - name: http
              containerPort: 9646
          startupProbe:
            httpGet:
              path: /metrics
              port: http
            periodSeconds: 2
            failureThreshold: 60
          readinessProbe:
            httpGet:
              path: /metrics
              port: http
            periodSeconds: 5
          livenessProbe:
            httpGet:
              path: /metrics
              port: http
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 5
          resources:
            requests:
              cpu: 100m
              memory: 512Mi
            limits:
              # A restore runs in this pod, beside the backup.
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: config
              mountPath: /etc/millrace/profiles
            - name: index
              mountPath: /var/cache/millrace
      volumes:
        - name: config
          configMap:
            name: millrace-backup
        # A restore keeps a large index here. In memory it could exceed the limit.
        - name: index
          emptyDir: {}
