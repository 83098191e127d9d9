package decode

import (
	"github.com/twmb/avro"

	"github.com/millrace-io/millrace/internal/avrojson"
	avroformat "github.com/millrace-io/millrace/internal/registry/avro"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

func (d *Decoder) avroCodec(parsed *avroformat.Schema) codec {
	var schema *avro.Schema
	err := parsed.CheckDefaults()
	if err == nil {
		schema, err = avrojson.Parse(parsed.Format("resolved"))
	}
	if err != nil {
		return func([]byte, []int, []byte) ([]byte, error) { return nil, err }
	}
	records, form := avrojson.New(schema), avrojson.Form{Quote: plan.AppendQuoted, Bytes: appendBytes}
	return func(dst []byte, _ []int, payload []byte) ([]byte, error) {
		return records.Append(dst, payload, form, &d.Account)
	}
}
