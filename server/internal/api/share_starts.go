package api

import (
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// checkShareEndsKey refuses a client that sets the keys with which brokers store the start of a share group.
func (c *call) checkShareEndsKey(key string) error {
	if c.t.ofBroker && strings.HasPrefix(key, metadata.ShareEndsKey) {
		return kafka.InvalidConfig.Errorf("only brokers set %.100s; use `millrace group reset` to choose where a group starts", key)
	}
	return nil
}

// recordShareStarts stores the end offsets for those of some groups that this request has configured as share groups for the first time.
func (c *call) recordShareStarts(groups []string) {
	if c.t.o.RecordShareStarts == nil {
		return
	}
	var first []string
	now := c.t.o.Image()
	for _, group := range groups {
		ms := now.ShareConfiguredMs(group)
		if ms != 0 && ms != c.image.ShareConfiguredMs(group) && now.Config(kafka.ResourceGroup, group)[metadata.ShareReset] == "" {
			first = append(first, group)
		}
	}
	if len(first) > 0 {
		c.t.o.RecordShareStarts(first)
	}
}
