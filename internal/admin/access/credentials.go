package access

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka/backupproto"
)

// Credential is what a cluster stores of a user's password for one SCRAM mechanism.
type Credential struct {
	User       string
	Mechanism  kadm.ScramMechanism
	Iterations int32
	backupproto.Keys
}

// credentialsAtOnce keeps a request below the controller's limit on the records of one change.
const credentialsAtOnce = 200

// StoreCredentials sets credentials that are sorted by user. All of one user are in one request, so that a later run finds the user
// complete or absent. The cluster must be Millrace: Apache Kafka ignores the keys, and would store a credential without a password.
func StoreCredentials(ctx context.Context, to kmsg.Requestor, all []Credential) error {
	request := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	for i, c := range all {
		one := kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: c.User, Mechanism: int8(c.Mechanism), Iterations: c.Iterations}
		one.UnknownTags.Set(backupproto.Tag, c.Field())
		request.Upsertions = append(request.Upsertions, one)
		if i+1 < len(all) && (len(request.Upsertions) < credentialsAtOnce || all[i+1].User == c.User) {
			continue
		}
		response, err := request.RequestWith(ctx, to)
		if err != nil {
			return kafkaerr.Explain(err)
		}
		for _, result := range response.Results {
			if err := kafkaerr.Code(result.ErrorCode, result.ErrorMessage); err != nil {
				return fmt.Errorf("%s: %w", result.User, err)
			}
		}
		request = kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	}
	return nil
}
