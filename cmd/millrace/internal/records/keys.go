package records

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/schema"
	"github.com/millrace-io/millrace/internal/admin/erasure"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
)

// KeySchemas are the flags of a command that decodes only keys.
type KeySchemas struct{ schemas readSchemas }

// Flags adds them to a command.
func (o *KeySchemas) Flags(cmd *cobra.Command) {
	o.schemas.Flag(cmd)
	cmd.Flags().StringVar(&o.schemas.key, "key-schema", "", "the `SCHEMA` of keys without a schema id prefix: "+schema.NameHelp)
}

// Decoder returns a function that decodes keys as `consume --payload` does.
func (o *KeySchemas) Decoder(ctx context.Context) (erasure.Decoder, error) {
	d, err := o.schemas.decoder(ctx, decode.ForPeople)
	var headers []record.RecordHeader
	var decodeErr error
	return func(r *kgo.Record) ([]byte, string, error) {
		headers, d.Topic = appendHeaders(headers[:0], r), r.Topic
		key := d.Read(decode.KeyPart, r.Key, headers)
		switch {
		case key.Form == plan.Schema:
			return key.Bytes, key.Name, nil
		case key.Warning == nil, o.schemas.URL == "off" && o.schemas.key == "":
			return nil, "", nil
		case decodeErr == nil:
			decodeErr = fmt.Errorf("some keys seem to have a schema, and could not be decoded (--registry off ignores that): %w",
				schema.ExplainRegistry(key.Warning))
		}
		return nil, "", decodeErr
	}, err
}
