package iceberg

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/rows"
)

func TestASampleLeavesOutTheRecordsThatTheSinkSkipsForTheirNames(t *testing.T) {
	var records []*kgo.Record
	for _, value := range []string{`{"id":1,"to":{"zip":1}}`, `{"id":2,"to.zip":2}`, `{"id":3,"":3}`, `{"id":4,"a.b":4}`} {
		records = append(records, kgo.StringRecord(value))
	}
	for tolerance, refused := range map[string]bool{"none": true, "all": false} {
		props := map[string]string{"value.converter": convert.JSON.Class, "value.converter.schemas.enable": "false", "errors.tolerance": tolerance}
		sample, _, err := columnsOf(createCommand(), records, props)
		if err != nil {
			t.Fatal(err)
		}
		fields := sample.Fields()
		if err := new(creator).checkTable(fields); (err != nil) != refused || !refused && len(fields) != 3 {
			t.Errorf("with errors.tolerance=%s the columns are %s, and the error is %v", tolerance, rows.FormatColumns(fields), err)
		}
	}
}
