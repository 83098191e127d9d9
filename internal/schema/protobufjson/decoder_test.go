package protobufjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/samples"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/schema/protoread"
	"github.com/millrace-io/millrace/internal/system/work"
)

// sample is the first message of a schema.
type sample struct {
	*protoread.Message
	schema    *protoread.Schema
	own, java *Decoder
}

func sampleOf(t testing.TB, text string) sample {
	t.Helper()
	parsed, err := protobuf.Parse(text, nil)
	if err != nil {
		t.Fatal(err)
	}
	schema := protoread.Compile(parsed)
	return sample{schema.Messages[0], schema, NewDecoder(schema, Own()), NewDecoder(schema, Java())}
}

func (s sample) libraryJSON(record []byte, options protojson.MarshalOptions) (_ []byte, err error) {
	defer protobuf.FailOnPanic(&err)
	m := dynamicpb.NewMessage(s.Descriptor)
	if err := (proto.UnmarshalOptions{Resolver: s.schema.Types}).Unmarshal(record, m); err != nil {
		return nil, err
	}
	options.Resolver = s.schema.Types
	text, err := options.Marshal(m)
	if err != nil {
		return nil, err
	}
	var compact bytes.Buffer
	err = json.Compact(&compact, text)
	return compact.Bytes(), err
}

// compareWithLibrary reports whether the record is valid.
func (s sample) compareWithLibrary(t *testing.T, record []byte) (valid bool) {
	t.Helper()
	for decoder, options := range map[*Decoder]protojson.MarshalOptions{s.own: {UseProtoNames: true}, s.java: {EmitDefaultValues: true}} {
		got, err := decoder.JSON(s.Message, record, new(work.Account))
		want, refusal := s.libraryJSON(record, options)
		if valid = err == nil; valid != (refusal == nil) || !bytes.Equal(got, want) {
			t.Fatalf("%q is\n%s, %v; the library has\n%s, %v", record, got, err, want, refusal)
		}
	}
	return valid
}

func TestRecordsAreReadAsTheLibraryReadsThem(t *testing.T) {
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	for i, text := range samples.Protobuf {
		s, count, valid := sampleOf(t, text), testrun.Size(1000, 5000), 0
		for range count {
			if s.compareWithLibrary(t, samples.Damage(dice, samples.ProtobufRecord(dice, s.Descriptor))) {
				valid++
			}
		}
		if valid < count/10 || valid == count {
			t.Errorf("schema %d: %d of %d records are valid", i, valid, count)
		}
	}
}

func FuzzDecoder(f *testing.F) {
	dice := rand.New(rand.NewPCG(1, 0))
	var all []sample
	for i, text := range samples.Protobuf {
		all = append(all, sampleOf(f, text))
		for range 8 {
			f.Add(uint8(i), samples.ProtobufRecord(dice, all[i].Descriptor))
		}
	}
	f.Fuzz(func(t *testing.T, pick uint8, record []byte) { all[int(pick)%len(all)].compareWithLibrary(t, record) })
}

func TestBadRecordsAreRefusedWithTheirCause(t *testing.T) {
	s := sampleOf(t, `syntax = "proto2"; import "google/protobuf/timestamp.proto";
		message M { optional M a = 1; optional string b = 2; repeated fixed32 c = 3; optional R d = 4; optional google.protobuf.Timestamp e = 5; }
		message R { required int32 a = 1; }`)
	var deep []byte
	for range protoread.DefaultDepth {
		deep = protowire.AppendBytes([]byte{0x0a}, deep)
	}
	for record, want := range map[string]string{
		"\x12\x02a":                        "not in Protobuf's wire format",
		"\x0a\x01\x12\x0a\x01\x00":         "not in Protobuf's wire format", // only the two parts together are a message
		"\x12\x01\xff":                     "the field M.b contains invalid UTF-8",
		"\x1a\x01\x00":                     "the packed field M.c is cut short",
		"\x22\x00":                         "the required field R.a is not set",
		"\x2a\x06\x10\xff\xff\xff\xff\x07": "nanos out of range",
		string(deep):                       "nested too deep",
	} {
		if _, err := s.own.JSON(s.Message, []byte(record), new(work.Account)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: the error is %v; want %s", record, err, want)
		}
	}
}

func TestFieldsThatAreNotSetCostSteps(t *testing.T) {
	s := sampleOf(t, samples.Protobuf[0])
	_, err := s.own.JSON(s.Message, bytes.Repeat([]byte("\x9a\x01\x00"), 1000), &work.Account{Steps: 5000})
	if _, exhausted := errors.AsType[*work.Exhausted](err); !exhausted {
		t.Errorf("the error is %v", err)
	}
}

func TestALargeRecordHasTheSameJSON(t *testing.T) {
	s := sampleOf(t, samples.Protobuf[0])
	element := protowire.AppendString(protowire.AppendTag(nil, 22, protowire.BytesType), strings.Repeat("x", 1000))
	if !s.compareWithLibrary(t, bytes.Repeat(element, 3000)) {
		t.Error("the record is refused")
	}
}
