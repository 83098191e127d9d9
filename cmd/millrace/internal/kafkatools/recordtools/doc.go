// Package recordtools has Kafka's tools that write and read records.
package recordtools
