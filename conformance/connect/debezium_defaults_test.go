package connect

import (
	"testing"

	sdk "github.com/millrace-io/millrace/connect"
)

// The source gives old rows the default of a new column without an event, and later rows lack a column that it drops.
func testDefaults(t *testing.T, db anyDatabase) {
	withDefault := func(d sdk.Datum, v sdk.Value) sdk.Datum {
		return sdk.Datum{Schema: d.Schema.WithDefault(v), Value: d.Value}
	}
	number := withDefault(sdk.Int32(1), sdk.Int32Value(7))
	text := withDefault(sdk.String("new"), sdk.StringValue(`it's\`))
	flag := withDefault(sdk.Bool(false), sdk.BoolValue(true))
	day := withDefault(logical("time.Date", sdk.Int32(2)), sdk.Int32Value(1))
	now := withDefault(logical("time.MicroTimestamp", sdk.Int64(5)), sdk.Int64Value(0)) // as for DEFAULT now()
	k := debeziumSink(t, db, "")
	k.Put(changeEvent("c", 1, number)...)
	k.Put(changeEvent("c", 2, number, text, flag, day, now)...)
	k.Put(changeEvent("c", 3)...)
	db.expect("SELECT id, c0 FROM shop_t WHERE c1 LIKE 'it_s_' AND c2 AND c3 = '1970-01-02' AND c4 IS NULL ORDER BY id", "(1,1) (3,7)")
}
