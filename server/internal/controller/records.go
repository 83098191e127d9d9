package controller

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// record is a metadata record and the version it is written in.
type record struct {
	message wire.Message
	version int16
}

// decision is the result of handling a request: the metadata records to write, and the response to send once they are committed.
type decision struct {
	records  []record
	response wire.Message
	// updateSessions, if not nil, runs after the quorum has accepted the records. It updates the brokers' heartbeat sessions, which
	// exist only in memory and are not part of the metadata.
	updateSessions func()
}

// respond returns a decision that has a response and no records.
func respond(response wire.Message) (decision, error) { return decision{response: response}, nil }

// Levels of metadata.version at which a record got a new version (reference: MetadataVersion of Kafka 4.4).
const (
	versionControlledShutdown = 7  // 3.3-IV3: broker records with inControlledShutdown
	versionMigration          = 8  // 3.4-IV0
	versionDirectories        = 17 // 3.7-IV2: directories of replicas (KIP-858)
	versionELR                = 23 // 4.0-IV1: eligible leader replicas (KIP-966)
	versionCordoned           = 30 // 4.3-IV0: cordoned directories (KIP-1066)
)

func (v *view) partitionVersion() int16 {
	switch mv := v.image.MetadataVersion(); {
	case mv >= versionELR:
		return 2
	case mv >= versionDirectories:
		return 1
	}
	return 0
}

func (v *view) registerVersion() int16 {
	switch mv := v.image.MetadataVersion(); {
	case mv >= versionCordoned:
		return 4
	case mv >= versionDirectories:
		return 3
	case mv >= versionMigration:
		return 2
	}
	return 1
}

func (v *view) registrationChangeVersion() int16 {
	switch mv := v.image.MetadataVersion(); {
	case mv >= versionCordoned:
		return 3
	case mv >= versionDirectories:
		return 2
	}
	return 1
}

// elrEnabled reports whether the feature eligible leader replicas (ELR, KIP-966) is enabled.
func (v *view) elrEnabled() bool { return v.image.Feature(featureELR) > 0 }

// configRecord sets a config, or deletes it when the value is nil.
func configRecord(t kafka.ResourceType, resource, key string, value *string) record {
	return record{&wire.ConfigRecord{ResourceType: int8(t), ResourceName: resource, Name: key, Value: value}, 0}
}
