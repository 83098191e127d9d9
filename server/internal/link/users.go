package link

import (
	"context"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// sourceUsers has the SCRAM mechanisms of each user of the source. No request returns a password or its hash.
type sourceUsers map[string][]int8

func (s *source) scramUsers(ctx context.Context, node int32, lane peer.Lane) (sourceUsers, error) {
	// An empty list means all users, as null does. Apache Kafka 4.4 never answers a request with null that it denies.
	request := &wire.DescribeUserScramCredentialsRequest{Users: []wire.DescribeUserScramCredentialsRequestUsers{}}
	response, err := call[*wire.DescribeUserScramCredentialsResponse](ctx, s, node, lane, request)
	switch {
	case err != nil:
		return nil, err
	case response.ErrorCode == kafka.ClusterAuthorizationFailed:
		return nil, response.ErrorCode.Errorf("it denies the link DESCRIBE on the cluster")
	case response.ErrorCode != kafka.None:
		return nil, response.ErrorCode
	}
	users := sourceUsers{}
	for _, u := range response.Results {
		for _, c := range u.CredentialInfos {
			users[u.User] = append(users[u.User], c.Mechanism)
		}
	}
	return users, nil
}

// missingIn returns the users that cannot authenticate in this cluster with one of their mechanisms.
func (users sourceUsers) missingIn(image *metadata.Image) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(users)) {
		if slices.ContainsFunc(users[name], func(mechanism int8) bool { return image.ScramCredential(name, mechanism) == nil }) {
			names = append(names, name)
		}
	}
	return names
}

// splitLocal divides the SCRAM users of this cluster into those that the source has too, and the others.
func (users sourceUsers) splitLocal(image *metadata.Image) (shared, surplus []string) {
	local := make(map[string]bool)
	for c := range image.ScramCredentials() {
		local[c.User] = true
	}
	for _, name := range slices.Sorted(maps.Keys(local)) {
		if len(users[name]) > 0 {
			shared = append(shared, name)
		} else {
			surplus = append(surplus, name)
		}
	}
	return shared, surplus
}
