// Package container has the commands that start a node or a service from the variables of Kafka's container images.
package container
