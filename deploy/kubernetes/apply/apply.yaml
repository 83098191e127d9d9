apiVersion: apps/v1
kind: Deployment
metadata:
  name: millrace-apply
  labels:
    app.kubernetes.io/name: millrace
    app.kubernetes.io/component: apply
spec:
  # Two processes would undo each other's changes, so the old pod ends before the new one starts.
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: millrace
      app.kubernetes.io/component: apply
  template:
    metadata:
      labels:
        app.kubernetes.io/name: millrace
        app.kubernetes.io/component: apply
        millrace.io/guests: "true"
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: apply
          image: millrace
          args:
            - apply
            - --watch
            - --file=/etc/millrace-resources
            - --interval=30s
            - --probes=:9647
          env:
            - name: XDG_CONFIG_HOME
              value: /etc/xdg
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          ports:
            - name: http
              containerPort: 9647
          startupProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 2
            failureThreshold: 60
          # The pod is ready when all resources are applied, so a rollout waits for them.
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 5
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 5
          resources:
            requests:
              cpu: 10m
              memory: 64Mi
            limits:
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: config
              mountPath: /etc/xdg/millrace/profiles
            - name: resources
              mountPath: /etc/millrace-resources
            - name: passwords
              mountPath: /etc/millrace-passwords
      volumes:
        - name: config
          configMap:
            name: millrace-apply
        - name: resources
          configMap:
            name: millrace-apply-resources
        # For password: ${dir:/etc/millrace-passwords:NAME}
        - name: passwords
          secret:
            secretName: millrace-passwords
            optional: true
