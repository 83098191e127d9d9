package verifyproto

import (
	"errors"
	"math"
	"reflect"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
)

// The buckets of every range that a broker accepts cover it, and each position falls into the bucket that has it.
func FuzzParseRequest(f *testing.F) {
	for _, positions := range []Range{{}, {5, 6}, {3, 67}, {3, 68}, {0, Keys}, {1, math.MaxInt64}, {7, 3}, {-1, 4}} {
		f.Add(new(Request{Topic: kafka.TopicID{1}, Digest: &DigestRequest{Kind: OfBatches, Positions: positions}}).Bytes())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		ask, err := ParseRequest(b)
		if err != nil {
			return
		}
		if again, err := ParseRequest(ask.Bytes()); err == nil && !reflect.DeepEqual(again, ask) {
			t.Fatalf("%+v comes back as %+v", ask, again)
		}
		if ask.Digest == nil {
			return
		}
		r := ask.Digest.Positions
		next := r.Low
		for i := range Buckets {
			b := r.Bucket(i)
			if b.Low != next || b.High < b.Low || b.Low < b.High && (b.High-1-r.Low)/r.Width() != int64(i) {
				t.Fatalf("bucket %d of %v is %v", i, r, b)
			}
			next = b.High
		}
		if next != r.High {
			t.Fatalf("the buckets of %v end at %d", r, next)
		}
	})
}

func FuzzParseResponse(f *testing.F) {
	f.Add(new(Failed(Refuse(kafka.NotLeaderOrFollower, "no"))).Bytes())
	f.Add(new(Response{Digest: &Digest{Items: []Item{{Hash: math.MaxUint64}}}}).Bytes())
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		answer, err := ParseResponse(b)
		if (len(b) == 0) != errors.Is(err, ErrUnsupported) || err == nil && answer.Code != kafka.None {
			t.Fatalf("%+v with the error %v", answer, err)
		}
	})
}

func TestARequestHasOneOperationOfThisRelease(t *testing.T) {
	const topic = `{"topic":"AQAAAAAAAAAAAAAAAAAAAA"`
	for text, valid := range map[string]bool{
		topic + `,"state":{}}`:                true,
		topic + `,"later":{}}`:                false,
		topic + `,"state":{},"mark":{}}`:      false,
		topic + `,"digest":{"kind":"later"}}`: false,
		`{"state":{}}`:                        false,
	} {
		if _, err := ParseRequest([]byte(text)); (err == nil) != valid {
			t.Errorf("%s: %v", text, err)
		}
	}
}
