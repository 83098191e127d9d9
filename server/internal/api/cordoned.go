package api

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// CordonedKey names the log directories of a broker that take no new replicas (KIP-1066).
const CordonedKey = "cordoned.log.dirs"

// CordonedDirs returns the directories that a value of cordoned.log.dirs means, of those that the broker has; * means all.
func CordonedDirs(value string, all []string) ([]string, error) {
	words := config.ParseList(value)
	if slices.Contains(words, "*") {
		if len(words) > 1 {
			//lint:ignore ST1005 Kafka says it so, and tools compare it
			return nil, fmt.Errorf("When %s is set to *, it must not contain other values", CordonedKey)
		}
		return all, nil
	}
	for i, word := range words {
		at := slices.IndexFunc(all, func(dir string) bool { return vfs.SamePath(dir, word) })
		if at < 0 {
			//lint:ignore ST1005 Kafka says it so, and tools compare it
			return nil, fmt.Errorf("Invalid entry in %s: %s. All cordoned log dirs must be entries of log.dirs or log.dir.", CordonedKey, word)
		}
		words[i] = all[at]
	}
	return words, nil
}

// checkCordoned validates a setting that only this broker can validate: the controller does not know its directories.
func (c *call) checkCordoned(kind int8, key string, value *string) error {
	if kafka.ResourceType(kind) != kafka.ResourceBroker || key != CordonedKey || value == nil || !c.t.ofBroker {
		return nil
	}
	static := config.Layer{Source: config.SourceStaticBroker, Values: c.t.o.Static}
	dirs, set := c.t.o.BrokerConfigs.Effective("log.dirs", static)
	if !set {
		dirs, _ = c.t.o.BrokerConfigs.Effective("log.dir", static)
	}
	if _, err := CordonedDirs(*value, config.ParseList(dirs)); err != nil {
		return kafka.InvalidRequest.Errorf("%v", err)
	}
	return nil
}

func alterConfigs(c *call, request *wire.AlterConfigsRequest) wire.Message {
	var refused []wire.AlterConfigsResponseResponses
	right := *request
	right.Resources = slices.DeleteFunc(slices.Clone(request.Resources), func(r wire.AlterConfigsRequestResources) bool {
		for _, k := range r.Configs {
			err := cmp.Or(c.checkCordoned(r.ResourceType, k.Name, k.Value), c.checkLinkKey(r.ResourceType, r.ResourceName, k.Name, k.Value),
				c.checkDeadLetterTopic(r.ResourceType, r.ResourceName, k.Name, k.Value), c.checkShareEndsKey(k.Name))
			if err != nil {
				refused = append(refused, wire.AlterConfigsResponseResponses{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: kafka.CodeOf(err), ErrorMessage: kafka.MessageOf(err)})
				return true
			}
		}
		return false
	})
	response := wire.NewAlterConfigsResponse()
	if len(right.Resources) > 0 || len(refused) == 0 {
		response = carryConfigs(c, &right).(*wire.AlterConfigsResponse)
	}
	var groups []string
	for _, r := range response.Responses {
		if kafka.ResourceType(r.ResourceType) == kafka.ResourceGroup && r.ErrorCode == kafka.None {
			groups = append(groups, r.ResourceName)
		}
	}
	c.recordShareStarts(groups)
	if len(refused) > 0 {
		response.Responses = append(response.Responses, refused...)
	}
	return response
}

func incrementalAlterConfigs(c *call, request *wire.IncrementalAlterConfigsRequest) wire.Message {
	var refused []wire.IncrementalAlterConfigsResponseResponses
	right := *request
	right.Resources = nil
	for _, r := range request.Resources {
		err := c.checkLink(&r, request.ValidateOnly)
		for _, k := range r.Configs {
			if k.ConfigOperation != 1 { // which deletes
				err = cmp.Or(err, c.checkCordoned(r.ResourceType, k.Name, k.Value),
					c.checkDeadLetterTopic(r.ResourceType, r.ResourceName, k.Name, k.Value))
			}
			err = cmp.Or(err, c.checkLinkKey(r.ResourceType, r.ResourceName, k.Name, k.Value), c.checkShareEndsKey(k.Name))
		}
		if err != nil {
			refused = append(refused, wire.IncrementalAlterConfigsResponseResponses{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: kafka.CodeOf(err), ErrorMessage: kafka.MessageOf(err)})
		} else {
			right.Resources = append(right.Resources, r)
		}
	}
	response := wire.NewIncrementalAlterConfigsResponse()
	if len(right.Resources) > 0 || len(refused) == 0 {
		response = carryIncrementalConfigs(c, &right).(*wire.IncrementalAlterConfigsResponse)
	}
	var groups []string
	for _, r := range response.Responses {
		if kafka.ResourceType(r.ResourceType) == kafka.ResourceGroup && r.ErrorCode == kafka.None {
			groups = append(groups, r.ResourceName)
		}
	}
	c.recordShareStarts(groups)
	if len(refused) > 0 {
		response.Responses = append(response.Responses, refused...)
	}
	return response
}
