package apply

import (
	"context"
	"crypto/sha256"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/client/transport"
)

// password adds the step for the password of a user that logs in by SCRAM. Brokers do not reveal passwords, so it compares the password by
// authenticating with it.
func (r *run) password(ctx context.Context, v *view, u *manifest.User, have []kadm.ScramMechanism, p *plan) error {
	known := slices.Contains(have, kadm.ScramSha512)
	if u.Password == nil && known {
		return nil
	}
	if u.Password == nil {
		return errors.New("a new user needs a password, and apply generates none: write password: ${env:NAME} in spec.authentication")
	}
	password, err := u.Password.Value()
	if err != nil {
		return err
	}
	hash := sha256.Sum256([]byte(password))
	s := step{changes: []Change{{What: "new password"}}, do: func(ctx context.Context) error {
		// The old password must not live on under SCRAM-SHA-256. The mechanism that a later run compares comes last.
		mechanisms := slices.DeleteFunc(slices.Clone(have), func(m kadm.ScramMechanism) bool { return m == kadm.ScramSha512 })
		err := access.SetPassword(ctx, r.admin, u.Name, password, append(mechanisms, kadm.ScramSha512)...)
		if err == nil {
			r.passwords.set(u.Name, hash)
		}
		return err
	}}
	if known {
		last, remembered := r.passwords.get(u.Name)
		switch err := r.logIn(ctx, v.address, u.Name, password); {
		case err == nil:
			return nil
		case errors.Is(err, kerr.SaslAuthenticationFailed):
		case !errors.Is(err, kerr.UnsupportedSaslMechanism):
			return err
		case last == hash:
			return nil
		case !remembered:
			s.changes = nil
			p.notes = append(p.notes, "the password cannot be compared on a listener without SCRAM-SHA-512, so apply sets it in any case")
		}
	}
	p.steps = append(p.steps, s)
	return nil
}

// logIn logs in as a user on the listener that the run uses: at one broker, or at any for an empty address.
func (r *run) logIn(ctx context.Context, address, user, password string) error {
	p := maps.Clone(r.Properties)
	protocol, sasl := strings.CutPrefix(strings.ToUpper(p["security.protocol"]), "SASL_")
	if !sasl {
		return kerr.UnsupportedSaslMechanism
	}
	if p["security.protocol"] = protocol; address != "" { // the options then have TLS alone
		p["bootstrap.servers"] = address
	}
	options, err := p.Options()
	if err != nil {
		return err
	}
	c, err := transport.NewClient(append(options, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))...)
	if err != nil {
		return err
	}
	defer c.Close()
	for _, seed := range c.SeedBrokers() { // the first one that answers decides
		_, err = seed.Request(ctx, kmsg.NewPtrApiVersionsRequest())
		if _, refused := errors.AsType[*kerr.Error](err); err == nil || refused {
			break
		}
	}
	return err
}
