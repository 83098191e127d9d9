package tools

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
)

// The tools that manage access control lists and delegation tokens, on nodes with an authorizer.
func TestAccessToolsPrintWhatKafkasPrint(t *testing.T) {
	kafkas, our := startJava(t), linkOurs(t)
	authorizer := map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":           "User:ANONYMOUS",
		oracle.IdleIntervalKey:  oracle.IdleInterval,
	}
	t.Run("Millrace", func(t *testing.T) {
		n := node.StartNodes(t, authorizer)
		compareScenarios(t, place{n.Addr, n.ControllerAddr, false}, kafkas, our, accessScenarios)
	})
	t.Run("Kafka", func(t *testing.T) {
		k := oracle.StartNodes(t, authorizer)
		compareScenarios(t, place{k.Addr, k.ControllerAddr, true}, kafkas, our, accessScenarios)
	})
}

// level makes the first entry of a list look like the others: Kafka's tool writes a blank before it, and has entries in the order of a hash set.
func level(text string) string { return strings.ReplaceAll(text, "\n \t", "\n\t") }
