package server

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/retry"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/login"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// ScramUsers returns the users that have a password for a mechanism, such as SCRAM-SHA-512.
func (s *Server) ScramUsers(ctx context.Context, mechanism string) (users []string, err error) {
	image, err := s.alterPasswords(ctx, new(wire.AlterUserScramCredentialsRequest))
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

// SetPassword gives a user a password for a mechanism of SCRAM, and reports whether that is a change. The empty password removes it.
// The node asks the controller itself, so it needs no login.
func (s *Server) SetPassword(ctx context.Context, mechanism, user, password string) (changed bool, err error) {
	number := login.ScramNumber(mechanism)
	if !login.IsMechanism(number) {
		return false, fmt.Errorf("%s is not a mechanism of SCRAM", mechanism)
	}
	request := new(wire.AlterUserScramCredentialsRequest)
	image, err := s.alterPasswords(ctx, new(wire.AlterUserScramCredentialsRequest))
	if err != nil {
		return false, err
	}
	switch stored := image.ScramCredential(user, number); {
	case stored == nil && password == "":
		return false, nil
	case password == "":
		request.Deletions = []wire.AlterUserScramCredentialsRequestDeletions{{Name: user, Mechanism: number}}
	case stored != nil && login.HasPassword(stored, password):
		return false, nil
	default:
		u := wire.AlterUserScramCredentialsRequestUpsertions{Name: user, Mechanism: number, Iterations: login.MinIterations}
		u.Salt = []byte(rand.Text())
		if u.SaltedPassword, err = login.SaltPassword(number, password, u.Salt, u.Iterations); err != nil {
			return false, err
		}
		request.Upsertions = append(request.Upsertions, u)
	}
	_, err = s.alterPasswords(ctx, request)
	return err == nil, err
}

// alterPasswords returns an image that has all that the controller knew at its answer. An empty request only waits for such an image:
// a node without a broker serves before it has loaded its metadata.
func (s *Server) alterPasswords(ctx context.Context, request *wire.AlterUserScramCredentialsRequest) (*metadata.Image, error) {
	if s.phaseNow() != serving {
		return nil, errors.New("the node does not serve")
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
