package jdbc

import (
	"slices"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestOffsets(t *testing.T) {
	berlin := mustZone(t, "Europe/Berlin")
	numbers, texts := &layout{id: "id", numericID: true}, &layout{id: "id"}
	zoned := &layout{id: "id", numericID: true, times: []string{"at"}, zonedTimes: true, zone: berlin}
	local := &layout{times: []string{"at"}, localTimes: true, zone: berlin}
	for _, test := range []struct {
		layout *layout
		at     position
		stored string
		time   string // as it is read back
	}{
		{numbers, position{id: "7", idBound: atID}, `{"incrementing":7}`, ""},
		{numbers, position{id: "0", idBound: atID}, `{"incrementing":0}`, ""},
		{numbers, position{id: "99999999999999999999.5", idBound: atID}, `{"incrementing":"99999999999999999999.5"}`, ""},
		{texts, position{id: "007", idBound: atID}, `{"incrementing":"007"}`, ""},
		{zoned, position{"2024-10-27 02:30:00.000001+02", "7", atID}, `{"incrementing":7,"timestamp":1729989000000,"timestamp_nanos":1000}`, "2024-10-27 02:30:00.000001+02:00:00"},
		{zoned, position{"2024-10-27 02:30:00+01", "", atNullID}, `{"incrementing_null":true,"timestamp":1729992600000,"timestamp_nanos":0}`, "2024-10-27 02:30:00.000+01:00:00"},
		{local, position{time: "1970-01-01 00:59:59.9995"}, `{"timestamp":-1,"timestamp_nanos":999500000,"timestamp_zone":"Europe/Berlin"}`, "1970-01-01 00:59:59.999500+01:00:00"},
		{local, position{time: "-infinity"}, `{"timestamp":-9223372036832400000,"timestamp_nanos":0,"timestamp_zone":"Europe/Berlin"}`, "-infinity"},
		{local, position{time: "2024-03-31 02:30:00"}, `{"timestamp":1711848600000,"timestamp_local":"2024-03-31 02:30:00","timestamp_nanos":0,"timestamp_zone":"Europe/Berlin"}`, "2024-03-31 02:30:00"}, // the clocks skip it
	} {
		want, err := connect.ParseFields([]byte(test.stored))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := test.layout.offset(test.at); err != nil || string(got.JSON()) != string(want.JSON()) {
			t.Errorf("%v is stored as %s, %v; want %s", test.at, got.JSON(), err, test.stored)
		}
		test.at.time = test.time
		if got := test.layout.position(want); got != test.at {
			t.Errorf("%s is read as %v, want %v", test.stored, got, test.at)
		}
	}
	if got := texts.position(connect.Fields{"incrementing": int64(0)}); got != (position{}) {
		t.Errorf("the 0 that earlier versions stored for a UUID is read as %v", got)
	}
}

func TestATableKeepsTheNameOfConfluentsSource(t *testing.T) {
	const own, short = "shop.public.orders", "public.orders"
	for _, c := range []struct {
		stored []string
		want   string
	}{{nil, own}, {[]string{own}, own}, {[]string{short}, short}, {[]string{own, short}, own}} {
		got := partitionOf("shop", relation{Schema: "public", Name: "orders"}, func(f connect.Fields) *connect.Partition {
			if slices.Contains(c.stored, f.Text("table")) {
				return connect.NewPartition(f, connect.Fields{"incrementing": int64(5)})
			}
			return connect.NewPartition(f, nil)
		})
		if name := got.Fields().Text("table"); name != c.want {
			t.Errorf("with offsets of %v the table is %s, want %s", c.stored, name, c.want)
		}
	}
}

func TestATableKeepsTheNameThatJavaUsedAfterAMove(t *testing.T) {
	for _, used := range []string{"shop.public.orders", "public.orders"} {
		got := partitionOf("shop", relation{Schema: "public", Name: "orders"}, func(f connect.Fields) *connect.Partition {
			if f.Text("table") == used {
				return connect.NewPartition(f, connect.Fields{"incrementing": int64(100)})
			}
			return connect.NewPartition(f, connect.Fields{"incrementing": int64(30), "millrace.move": true})
		})
		if name := got.Fields().Text("table"); name != used {
			t.Errorf("Java used %s, and the table is %s", used, name)
		}
	}
}
