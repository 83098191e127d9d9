package api

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
)

// maxPreviewBytes keeps a preview within the length of a string in the protocol.
const maxPreviewBytes = 30_000

// alterConfigsWithPreview answers IncrementalAlterConfigs. If the request only validates one link in standby mode and succeeds, the
// message of the result has a line for each ACL and quota that the link would delete or overwrite. The validation has required the
// permissions to alter those, which imply the permissions to describe them.
func alterConfigsWithPreview(c *call, request *wire.IncrementalAlterConfigsRequest) wire.Message {
	response := incrementalAlterConfigs(c, request).(*wire.IncrementalAlterConfigsResponse)
	if !request.ValidateOnly || len(request.Resources) != 1 || len(response.Responses) != 1 {
		return response
	}
	r, result := request.Resources[0], &response.Responses[0]
	if kafka.ResourceType(r.ResourceType) != kafka.ResourceLink || result.ErrorCode != kafka.None {
		return response
	}
	settings := controller.AlteredLinkConfigs(c.t.o.Image().Link(r.ResourceName), r.Configs)
	if !linkproto.IsStandby(settings) || settings[kafka.LinkServers] == "" {
		return response
	}
	ctx, cancel := context.WithTimeout(c.Context, checkTimeout)
	defer cancel()
	rules, err := c.t.o.Links.RulesReplaced(ctx, r.ResourceName, settings)
	if err != nil {
		result.ErrorCode, result.ErrorMessage = kafka.InvalidConfig, new(fmt.Sprintf("the ACLs and quotas cannot be compared: %v", err))
		return response
	}
	result.ErrorMessage = new(strings.Join(shortenedPreview(rules), "\n"))
	return response
}

func shortenedPreview(lines []string) []string {
	size := 0
	for i, line := range lines {
		if size += len(line) + 1; size > maxPreviewBytes {
			return append(slices.Clip(lines[:i]), fmt.Sprintf("and %d more", len(lines)-i))
		}
	}
	return lines
}
