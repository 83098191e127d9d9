# Two workers of Apache Kafka, for Java's plugins. Replace the image kafka-connect with yours.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - connect-java.yaml
configMapGenerator:
  - name: millrace-connect-java
    files:
      - connect.properties
