package server

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/login"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func (s *instance) ContainerPasswords() login.Passwords { return passwords{s} }

// passwords implements login.Passwords with the SCRAM credentials in the cluster's metadata.
type passwords struct{ server *instance }

func (p passwords) Users(ctx context.Context, mechanism string) (users []string, err error) {
	image, err := p.server.alterPasswords(ctx, new(wire.AlterUserScramCredentialsRequest))
	if err != nil {
		return nil, err
	}
	for c := range image.ScramCredentials() {
		if c.Mechanism == login.ScramNumber(mechanism) {
			users = append(users, c.User)
		}
	}
	return users, nil
}

func (p passwords) Has(ctx context.Context, mechanism, user, password string) (bool, error) {
	image, err := p.server.alterPasswords(ctx, new(wire.AlterUserScramCredentialsRequest))
	if err != nil {
		return false, err
	}
	if stored := image.ScramCredential(user, login.ScramNumber(mechanism)); stored != nil {
		return password != "" && login.HasPassword(stored, password), nil
	}
	return password == "", nil
}

func (p passwords) Set(ctx context.Context, mechanism, user, password string) (err error) {
	request := new(wire.AlterUserScramCredentialsRequest)
	switch number := login.ScramNumber(mechanism); {
	case !login.IsMechanism(number):
		return fmt.Errorf("%s is not a mechanism of SCRAM", mechanism)
	case password == "":
		request.Deletions = []wire.AlterUserScramCredentialsRequestDeletions{{Name: user, Mechanism: number}}
	default:
		u := wire.AlterUserScramCredentialsRequestUpsertions{Name: user, Mechanism: number, Iterations: login.MinIterations}
		u.Salt = []byte(rand.Text())
		if u.SaltedPassword, err = login.SaltPassword(number, password, u.Salt, u.Iterations); err != nil {
			return err
		}
		request.Upsertions = append(request.Upsertions, u)
	}
	_, err = p.server.alterPasswords(ctx, request)
	return err
}

// alterPasswords sends a request to the active controller, and returns a metadata image that is at least as new as the response. An empty
// request only waits for such an image, since a controller-only node serves before it has loaded its metadata.
func (s *instance) alterPasswords(ctx context.Context, request *wire.AlterUserScramCredentialsRequest) (*metadata.Image, error) {
	if s.phaseNow() != serving {
		return nil, errors.New("the node is not running")
	}
	active, backoff := s.active(s.node), retry.Between(time.Millisecond, time.Second)
	response, offset, err := active.Decide(ctx, controller.Caller{}, request, 0)
	for kafka.CodeOf(err) == kafka.NotController && backoff.Wait(ctx) == nil {
		response, offset, err = active.Decide(ctx, controller.Caller{}, request, 0)
	}
	if err != nil {
		return nil, err
	}
	for _, result := range response.(*wire.AlterUserScramCredentialsResponse).Results {
		err = errors.Join(err, errorOf(result.ErrorCode, result.ErrorMessage))
	}
	for err == nil && s.node.loader.Image().Offset() < offset {
		err = backoff.Wait(ctx)
	}
	return s.node.loader.Image(), err
}
