package controller

import (
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/contract"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A broker below metadata.ContractsLevel would store invalid records without a word. So a topic gets no contract while such a broker is
// registered, and such a broker cannot register while a topic has one. No level is finalized, so a cluster can be rolled back once its
// contracts are removed.

// checkContract validates the settings of a topic's contract.
func (v *view) checkContract(wanted, old map[string]string) error {
	if _, hasMode := wanted[contract.ModeKey]; !hasMode && strings.TrimSpace(wanted[contract.SubjectKey]) != "" {
		return kafka.InvalidConfig.Errorf("%s has no effect without %s; set that to report, reject or none", contract.SubjectKey, contract.ModeKey)
	}
	if contract.ModeOf(wanted) == contract.None || contract.ModeOf(old) != contract.None {
		return nil
	}
	for b := range v.image.Brokers() {
		if b.Features[metadata.MillraceFeature].Max < metadata.ContractsLevel {
			return kafka.InvalidConfig.Errorf("%s needs all brokers to support contracts, but broker %d runs an earlier release; upgrade it, "+
				"or unregister it if it is gone", contract.ModeKey, b.ID)
		}
	}
	return nil
}

// checkContractsLevel refuses a broker that would ignore a topic's contract.
func checkContractsLevel(image *metadata.Image, level int16) error {
	if level >= metadata.ContractsLevel {
		return nil
	}
	for topic := range image.ConfigResources(kafka.ResourceTopic) {
		if contract.ModeOf(image.Config(kafka.ResourceTopic, topic)) != contract.None {
			return fmt.Errorf("its release would ignore the contract of the topic %s; upgrade the broker, or delete %s and %s from all topics",
				topic, contract.ModeKey, contract.SubjectKey)
		}
	}
	return nil
}
