// Package grouptools has Kafka's tools for groups.
package grouptools
