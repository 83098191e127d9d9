package api

import (
	"slices"
	"sync"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/topicpolicy"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

var deletionProtection = levelNeed{metadata.DeletionProtectionLevel, "the first protected topic", "without " + topicpolicy.DeletionProtection}

// checkProtectingVoters refuses the first protected topic of a cluster while a voter would delete it as the active controller. Later
// ones are not checked, so that they can be created while a controller is down.
func (c *call) checkProtectingVoters() error {
	for topic := range c.image.ConfigResources(kafka.ResourceTopic) {
		if _, set := c.image.Config(kafka.ResourceTopic, topic)[topicpolicy.DeletionProtection]; set {
			return nil
		}
	}
	if err := c.checkVoters(c.t.voters(), deletionProtection); err != nil {
		return kafka.InvalidConfig.Errorf("%s", *kafka.MessageOf(err)) // a restore then continues without the setting, and says so
	}
	return nil
}

// protectionChecker returns the check for each key that a request sets. It asks the voters at most once.
func (c *call) protectionChecker() func(kind int8, name, key string) error {
	check := sync.OnceValue(c.checkProtectingVoters)
	return func(kind int8, name, key string) error {
		protects := kafka.ResourceType(kind) == kafka.ResourceTopic && key == topicpolicy.DeletionProtection
		if !protects || !c.allowedConfigs(OpAlterConfigs, kafka.ResourceTopic, name) { // that is refused later
			return nil
		}
		return check()
	}
}

// checkProtectedCreation asks the voters if a request has a protected topic that the caller may create.
func (c *call) checkProtectedCreation(request *wire.CreateTopicsRequest) error {
	for _, t := range request.Topics {
		protects := slices.ContainsFunc(t.Configs, func(k wire.CreateTopicsRequestConfigs) bool {
			return k.Name == topicpolicy.DeletionProtection
		})
		if protects && (c.shows(OpCreate, ResCluster, clusterName) || c.shows(OpCreate, ResTopic, t.Name)) {
			return c.checkProtectingVoters()
		}
	}
	return nil
}
