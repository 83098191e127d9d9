package controller

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/login"
)

// alterScram handles AlterUserScramCredentials (KIP-554). Each user succeeds or fails independently, and a user that the request
// names twice fails with DUPLICATE_RESOURCE.
func (v *view) alterScram(r *wire.AlterUserScramCredentialsRequest) (decision, error) {
	times := make(map[string]int)
	var order []string
	name := func(user string) {
		if times[user]++; times[user] == 1 {
			order = append(order, user)
		}
	}
	for _, d := range r.Deletions {
		name(d.Name)
	}
	for i, u := range r.Upsertions {
		// A restore from a backup sends both mechanisms of a user in adjacent entries, so that a user is never half restored. Such
		// a pair does not count as a duplicate.
		if i == 0 || len(u.Keys) == 0 || u.Name != r.Upsertions[i-1].Name || u.Mechanism == r.Upsertions[i-1].Mechanism {
			name(u.Name)
		}
	}
	errs := make(map[string]error)
	var records []record
	decide := func(user string, mechanism int8, check func() error, message func() wire.Message) {
		err := error(nil)
		switch {
		case errs[user] != nil:
			return
		case times[user] > 1:
			err = kafka.DuplicateResource.Errorf("the request names the user %q more than once", user)
		case user == "":
			err = kafka.UnacceptableCredential.Errorf("the name of the user is empty")
		case !login.IsMechanism(mechanism):
			err = kafka.UnsupportedSaslMechanism.Errorf("there is no SCRAM mechanism %d", mechanism)
		default:
			err = check()
		}
		if errs[user] = err; err == nil {
			records = append(records, record{message(), 0})
		}
	}
	for _, d := range r.Deletions {
		decide(d.Name, d.Mechanism, func() error {
			if v.image.ScramCredential(d.Name, d.Mechanism) == nil {
				return kafka.ResourceNotFound.Errorf("the user %q has no such credential", d.Name)
			}
			return nil
		}, func() wire.Message {
			return &wire.RemoveUserScramCredentialRecord{Name: d.Name, Mechanism: d.Mechanism}
		})
	}
	for _, u := range r.Upsertions {
		var keys backupproto.Keys
		decide(u.Name, u.Mechanism, func() (err error) {
			keys, err = scramKeys(u)
			return err
		}, func() wire.Message {
			return &wire.UserScramCredentialRecord{Name: u.Name, Mechanism: u.Mechanism, Iterations: u.Iterations,
				Salt: keys.Salt, StoredKey: keys.StoredKey, ServerKey: keys.ServerKey}
		})
	}
	if len(records) > maxRecordsPerRequest {
		return decision{}, tooManyRecords
	}
	response := &wire.AlterUserScramCredentialsResponse{}
	for _, user := range order {
		response.Results = append(response.Results, wire.AlterUserScramCredentialsResponseResults{User: user, ErrorCode: kafka.CodeOf(errs[user]), ErrorMessage: kafka.MessageOf(errs[user])})
	}
	return decision{records: records, response: response}, nil
}

// scramKeys returns the salt and keys to store for a credential. They are normally derived from the salted password. A restore
// sends the keys themselves, because a backup does not contain passwords.
func scramKeys(u wire.AlterUserScramCredentialsRequestUpsertions) (keys backupproto.Keys, err error) {
	stored, server := login.ScramKeys(u.Mechanism, u.SaltedPassword)
	switch {
	case u.Iterations < login.MinIterations || u.Iterations > login.MaxIterations:
		return keys, kafka.UnacceptableCredential.Errorf("a credential has %d to %d iterations, not %d",
			login.MinIterations, login.MaxIterations, u.Iterations)
	case len(u.Keys) > 0:
		if keys, err = backupproto.ParseKeys(u.Keys); err != nil || len(keys.StoredKey) != len(stored) {
			return keys, kafka.UnacceptableCredential.Errorf("the keys do not fit the mechanism")
		}
		return keys, nil
	case len(u.Salt) == 0 || len(u.SaltedPassword) == 0:
		return keys, kafka.UnacceptableCredential.Errorf("the salt or the password is empty")
	}
	return backupproto.Keys{Salt: u.Salt, StoredKey: stored, ServerKey: server}, nil
}
