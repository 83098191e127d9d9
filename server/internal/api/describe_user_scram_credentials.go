package api

import (
	"fmt"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/auth"
)

// DescribeUserScramCredentials, version 0 (KIP-554): which users have SCRAM credentials, for which mechanisms and with how many
// iterations; null and the empty list ask for all. A user in backup.principals may ask for the stored keys, too.
func describeUserScramCredentials(c *call, request *wire.DescribeUserScramCredentialsRequest) wire.Message {
	response := wire.NewDescribeUserScramCredentialsResponse()
	if !c.allowed(OpDescribe, ResCluster, clusterName) {
		response.ErrorCode = kafka.ClusterAuthorizationFailed
		return response
	}
	response.ErrorMessage = new(string)
	indexes := make(map[string]int) // of users in the response
	for _, u := range request.Users {
		index, twice := indexes[u.Name]
		if !twice {
			indexes[u.Name] = len(response.Results)
			response.Results = append(response.Results, wire.DescribeUserScramCredentialsResponseResults{User: u.Name})
			continue
		}
		err := kafka.DuplicateResource.Errorf("the request names the user %q more than once", u.Name)
		response.Results[index].ErrorCode, response.Results[index].ErrorMessage = kafka.CodeOf(err), kafka.MessageOf(err)
	}
	withKeys := request.Keys && auth.RunsBackups(c.t.o.Static, c.Conn.Principal)
	for credential := range c.image.ScramCredentials() {
		index, known := indexes[credential.User]
		if !known {
			if len(request.Users) > 0 {
				continue
			}
			index = len(response.Results)
			indexes[credential.User] = index
			response.Results = append(response.Results, wire.DescribeUserScramCredentialsResponseResults{User: credential.User})
		}
		if to := &response.Results[index]; to.ErrorCode == kafka.None {
			info := wire.DescribeUserScramCredentialsResponseCredentialInfos{Mechanism: credential.Mechanism, Iterations: credential.Iterations}
			if withKeys {
				info.Keys = backupproto.Keys{Salt: credential.Salt, StoredKey: credential.StoredKey, ServerKey: credential.ServerKey}.Bytes()
			}
			to.CredentialInfos = append(to.CredentialInfos, info)
		}
	}
	for i := range response.Results {
		if to := &response.Results[i]; to.ErrorCode == kafka.None && len(to.CredentialInfos) == 0 {
			err := kafka.ResourceNotFound.Errorf("the user %q has no SCRAM credential", to.User)
			to.ErrorCode, to.ErrorMessage = kafka.CodeOf(err), kafka.MessageOf(err)
		}
	}
	// A caller that changes or deletes a credential must learn that it is not the user's only one. Kafka's clients ignore a message without an error.
	for i := 0; len(request.Users) > 0 && c.t.o.PlainPassword != nil && i < len(response.Results); i++ {
		to := &response.Results[i]
		if index := c.t.o.PlainPassword(to.User); index != "" && to.ErrorCode != kafka.DuplicateResource {
			to.ErrorMessage = new(fmt.Sprintf("the PLAIN password of %s still works. It is in %s", to.User, index))
			if to.ErrorCode != kafka.None {
				to.ErrorMessage = new(fmt.Sprintf("the user %q has no SCRAM credential, but %s", to.User, *to.ErrorMessage))
			}
		}
	}
	return response
}

// AlterUserScramCredentials, version 0 (KIP-554): the controller decides. Clients send passwords salted, never as they are.
func alterUserScramCredentials(c *call, request *wire.AlterUserScramCredentialsRequest) wire.Message {
	return forwardOnCluster(c, OpAlter, request, func(request *wire.AlterUserScramCredentialsRequest, code kafka.ErrorCode, message *string) wire.Message {
		response := wire.NewAlterUserScramCredentialsResponse()
		reported := make(map[string]bool)
		report := func(user string) {
			if !reported[user] {
				reported[user] = true
				response.Results = append(response.Results, wire.AlterUserScramCredentialsResponseResults{User: user, ErrorCode: code, ErrorMessage: message})
			}
		}
		for _, d := range request.Deletions {
			report(d.Name)
		}
		for _, u := range request.Upsertions {
			report(u.Name)
		}
		return response
	})
}
