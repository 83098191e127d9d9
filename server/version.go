package server

import "github.com/millrace-io/millrace/internal/system/version"

// KafkaLevel is the release of Apache Kafka whose protocol and files this build matches.
const KafkaLevel = "4.4"

// Version is the module version, or the commit of a build from a checkout.
func Version() string { return version.Current() }
