//go:build unix

package recordtools

import "github.com/millrace-io/millrace/server/offline"

// coordinatorFormatters print the records of topics that Kafka keeps for itself.
var coordinatorFormatters = map[string]offline.Formatter{
	"OffsetsMessageFormatter":        offline.OffsetsFormatter,
	"GroupMetadataMessageFormatter":  offline.GroupMetadataFormatter,
	"TransactionLogMessageFormatter": offline.TransactionFormatter,
}
