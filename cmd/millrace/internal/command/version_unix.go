//go:build unix

package command

import "github.com/millrace-io/millrace/server"

const KafkaLevel = server.KafkaLevel

func Version() string { return server.Version() }
