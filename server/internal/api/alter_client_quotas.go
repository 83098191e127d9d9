package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// AlterClientQuotas, versions 0 to 1 (KIP-546): the controller decides.
func alterClientQuotas(c *call, request *wire.AlterClientQuotasRequest) wire.Message {
	return forwardOnCluster(c, OpAlterConfigs, request, func(request *wire.AlterClientQuotasRequest, code kafka.ErrorCode, message *string) wire.Message {
		response := wire.NewAlterClientQuotasResponse()
		for _, e := range request.Entries {
			result := wire.AlterClientQuotasResponseEntries{ErrorCode: code, ErrorMessage: message}
			for _, part := range e.Entity {
				result.Entity = append(result.Entity, wire.AlterClientQuotasResponseEntity(part))
			}
			response.Entries = append(response.Entries, result)
		}
		return response
	})
}
