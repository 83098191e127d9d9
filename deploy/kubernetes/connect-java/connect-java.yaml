apiVersion: apps/v1
kind: Deployment
metadata:
  name: millrace-connect-java
  labels:
    app.kubernetes.io/name: millrace
    app.kubernetes.io/component: connect-java
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: millrace
      app.kubernetes.io/component: connect-java
  template:
    metadata:
      labels:
        app.kubernetes.io/name: millrace
        app.kubernetes.io/component: connect-java
        millrace.io/guests: "true"
    spec:
      # Tasks end with what they have read, and their positions are written.
      terminationGracePeriodSeconds: 60
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: connect
          # Your image, with Java, Apache Kafka 4, and the plugins.
          image: kafka-connect
          command:
            - java
            - -XX:MaxRAMPercentage=70
            - -XX:+ExitOnOutOfMemoryError
            - -Dlog4j2.level=WARN
          args:
            - org.apache.kafka.connect.cli.ConnectDistributed
            - /etc/millrace/connect.properties
          env:
            - name: CLASSPATH
              value: /opt/kafka/libs/*
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
          ports:
            - name: http
              containerPort: 8083
          startupProbe:
            httpGet:
              path: /health
              port: http
            periodSeconds: 2
            failureThreshold: 43200
          readinessProbe:
            httpGet:
              path: /health
              port: http
            periodSeconds: 5
          # /health fails while the nodes are away, and a restart does not help then.
          livenessProbe:
            tcpSocket:
              port: http
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 5
          resources:
            requests:
              cpu: 100m
              memory: 1Gi
            limits:
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: config
              mountPath: /etc/millrace
            - name: tmp
              mountPath: /tmp
      volumes:
        # Java unpacks the libraries of its codecs there.
        - name: tmp
          emptyDir: {}
        - name: config
          configMap:
            name: millrace-connect-java
---
apiVersion: v1
kind: Service
metadata:
  name: millrace-connect-java
  labels:
    app.kubernetes.io/name: millrace
    app.kubernetes.io/component: connect-java
spec:
  selector:
    app.kubernetes.io/name: millrace
    app.kubernetes.io/component: connect-java
  ports:
    - name: http
      port: 8083
      targetPort: http
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: millrace-connect-java
  labels:
    app.kubernetes.io/name: millrace
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: millrace
      app.kubernetes.io/component: connect-java
