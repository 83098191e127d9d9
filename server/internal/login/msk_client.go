package login

import (
	"context"
	"fmt"

	"github.com/millrace-io/millrace/internal/network/aws"
	provider "github.com/millrace-io/millrace/internal/network/oauth"
)

// UsesMSK reports whether the settings of a client ask for IAM authentication to Amazon MSK.
func UsesMSK(get Get) bool {
	mechanism, _ := get(ClientMechanism)
	handler, _ := get(provider.HandlerKey)
	return aws.IsMSK(mechanism, handler)
}

// readMSK returns nil for the settings of any other authentication.
func readMSK(get Get) (*aws.MSK, error) {
	if !UsesMSK(get) {
		return nil, nil
	}
	text, _ := get(jaasKey)
	_, options, err := loginModule(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", jaasKey, err)
	}
	mechanism, _ := get(ClientMechanism)
	return aws.NewMSK(mechanism, options)
}

func beginMSK(ctx context.Context, msk *aws.MSK, mechanism, host string) (clientExchange, error) {
	first, err := msk.Message(ctx, host)
	if err != nil {
		return nil, err
	}
	if mechanism == oauthBearer {
		return &bearerClient{first: first}, nil
	}
	return oneMessage(first), nil
}
