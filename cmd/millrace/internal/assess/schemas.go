//go:build unix

package assess

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/services/registry"
)

// schemas reports the stored schemas that Millrace's registry could not parse. They are no blockers, because the old registry can
// keep running on the new cluster.
func (s *survey) schemas(ctx context.Context) error {
	const topic = copyrules.SchemasTopic
	if !s.topics.Has(topic) {
		return nil
	}
	unreadable, err := registry.UnreadableIn(ctx, s.cluster.Client, topic)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		s.add(manual, "schemas", "", "The user may not read %s, so its schemas were not checked. Millrace's registry checks them "+
			"when it starts; then run `millrace doctor`.", topic)
		return nil
	}
	if err != nil {
		return err
	}
	for _, u := range unreadable {
		level, effect := change, "Millrace's registry would skip this version, and not serve it"
		switch u.State {
		case registry.UnreadableActive:
			effect = "Millrace's registry cannot parse this schema, so producers could not register it again"
		case registry.UnreadableDeleted:
			level, effect = note, "This version is soft-deleted, and Millrace could not decode old records that have it"
		}
		s.add(level, "schemas", u.String(), "%s: %.300s", effect, u.Cause)
	}
	s.add(note, "schemas", "", "The topic %s has %s that Millrace's registry cannot parse.", topic, command.Plural(int64(len(unreadable)), "schema"))
	return nil
}
