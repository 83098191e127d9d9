package access

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/partial"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
)

// iterations is the SCRAM iteration count, which sets the cost of guessing a password from a stolen credential.
const iterations = 8192

// SetPassword gives a user a password for the mechanisms, in their order.
func SetPassword(ctx context.Context, admin *kadm.Client, user, password string, mechanisms ...kadm.ScramMechanism) error {
	for i, m := range mechanisms { // a request may name a user once
		upsert := kadm.UpsertSCRAM{User: user, Mechanism: m, Iterations: iterations, Password: password}
		if err := AlterCredentials(ctx, admin, nil, []kadm.UpsertSCRAM{upsert}); err != nil {
			return afterMechanisms(err, "set", mechanisms[:i])
		}
	}
	return nil
}

// RemovePassword removes the password that a user has for the mechanisms.
func RemovePassword(ctx context.Context, admin *kadm.Client, user string, mechanisms ...kadm.ScramMechanism) error {
	for i, m := range mechanisms {
		if err := AlterCredentials(ctx, admin, []kadm.DeleteSCRAM{{User: user, Mechanism: m}}, nil); err != nil {
			return afterMechanisms(err, "removed", mechanisms[:i])
		}
	}
	return nil
}

// afterMechanisms adds to an error the mechanisms whose password was changed before it.
func afterMechanisms(err error, verb string, changed []kadm.ScramMechanism) error {
	if len(changed) == 0 {
		return err
	}
	return partial.After(err, "the password for %s was %s", strings.Trim(fmt.Sprint(changed), "[]"), verb)
}

// AlterCredentials deletes and sets credentials of one user in one request.
func AlterCredentials(ctx context.Context, admin *kadm.Client, deletions []kadm.DeleteSCRAM, upserts []kadm.UpsertSCRAM) error {
	altered, err := admin.AlterUserSCRAMs(ctx, deletions, upserts)
	for _, a := range altered {
		if a.Err != nil {
			err = &kadm.ErrAndMessage{Err: a.Err, ErrMessage: a.ErrMessage}
		}
	}
	return kafkaerr.Explain(err)
}

// FilePassword returns a warning if the user also has a PLAIN password in a file of the brokers, which stays valid when SCRAM credentials
// change. It returns "" otherwise. Only Millrace reports that, in its message about a user that the request has named.
func FilePassword(u kadm.DescribedUserSCRAM) string {
	at := strings.Index(u.ErrMessage, "the PLAIN password of "+u.User+" still works")
	if at < 0 {
		return ""
	}
	return u.ErrMessage[at:] + "; with `up --secure`, change it in client.properties of the data directory and restart"
}
