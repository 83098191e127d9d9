// Package contract reads the settings with which a topic has its records validated against a schema registry.
package contract

import (
	"cmp"
	"strings"

	"github.com/millrace-io/millrace/config"
)

// The topic settings of a contract, which checks the content of each value.
const (
	ModeKey    = "contract.mode"
	SubjectKey = "contract.subject"
)

// The topic settings that check only the schema id, under the names that Confluent Server has for them.
const (
	KeyIDsKey   = "confluent.key.schema.validation"
	ValueIDsKey = "confluent.value.schema.validation"
)

// Mode says what a broker does with a record that violates the contract.
type Mode string

// The values of ModeKey.
const (
	None   Mode = "none"   // the topic has no contract
	Report Mode = "report" // the record is stored and counted
	Reject Mode = "reject" // the record's batch is refused
)

// ModeOf returns the mode in a topic's settings.
func ModeOf(settings map[string]string) Mode {
	if mode := Mode(strings.TrimSpace(settings[ModeKey])); mode == Report || mode == Reject {
		return mode
	}
	return None
}

// SubjectOf returns the subject of a topic's contract.
func SubjectOf(topic string, settings map[string]string) string {
	return cmp.Or(strings.TrimSpace(settings[SubjectKey]), topic+"-value")
}

// Switches are the settings that NeedsRegistry reads.
var Switches = []string{ModeKey, KeyIDsKey, ValueIDsKey}

// NeedsRegistry reports whether brokers need a schema registry for a topic with these settings.
func NeedsRegistry(settings map[string]string) bool {
	return ModeOf(settings) != None || config.IsTrue(settings[KeyIDsKey]) || config.IsTrue(settings[ValueIDsKey])
}
