apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: millrace
  labels:
    app.kubernetes.io/name: millrace
    app.kubernetes.io/component: node
spec:
  serviceName: millrace-nodes
  replicas: 3
  # All at once: a node serves when a majority of the controllers is there. Updates go one by one all the same.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: millrace
      millrace.io/set: nodes
  template:
    metadata:
      labels:
        app.kubernetes.io/name: millrace
        app.kubernetes.io/component: node
        millrace.io/set: nodes
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9644"
    spec:
      # A restart takes seconds, and 60 at most. After a scale-down the node serves until its replicas have moved, which may take days.
      # During an update it serves while another node is away: Kubernetes itself does not wait for pods with a lower number.
      terminationGracePeriodSeconds: 604800
      enableServiceLinks: false
      serviceAccountName: millrace
      # The API server fills in this older name by itself, and would then keep the account after a rollback to manifests without one.
      serviceAccount: millrace
      automountServiceAccountToken: true
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: millrace
              app.kubernetes.io/component: node
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: millrace
              app.kubernetes.io/component: node
      containers:
        - name: millrace
          image: millrace
          args:
            - server
            - /etc/millrace/server.properties
            - --cluster-id=$(CLUSTER_ID)
            - --log-format=json
            - --drain-when-scaled-down
          env:
            - name: CLUSTER_ID
              valueFrom:
                configMapKeyRef:
                  name: millrace-cluster
                  key: id
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            # Kubernetes copies the label from the machine to the pod from 1.35 on. Without it the node has no rack.
            - name: ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            # ../secure mounts a profile there, for the commands of `kubectl exec`.
            - name: XDG_CONFIG_HOME
              value: /etc/xdg
          ports:
            - name: clients
              containerPort: 9092
            - name: controller
              containerPort: 9093
            - name: http
              containerPort: 9644
          # The pod is ready when all its replicas are in sync, and only then the next one is updated. That may take long: a day.
          startupProbe:
            httpGet:
              path: /insync
              port: http
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 43200
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          # A frozen process does not react to SIGTERM, so it gets a short grace period. It is replaced after 40 seconds.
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
              cpu: "1"
              memory: 2Gi
            limits:
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: data
              mountPath: /data
            - name: config
              mountPath: /etc/millrace
      volumes:
        - name: config
          configMap:
            name: millrace
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 100Gi
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: millrace
  labels:
    app.kubernetes.io/name: millrace
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: millrace
      app.kubernetes.io/component: node
