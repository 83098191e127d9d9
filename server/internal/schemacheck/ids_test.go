package schemacheck

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/rules/contract"
	"github.com/millrace-io/millrace/registry/format"
)

// withIDs runs a test on a fake clock. The topic t checks the ids of its values, and the schema 1 is registered for it.
func withIDs(t *testing.T, test func(r *rig, guid string)) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.set("t", contract.ValueIDsKey, "true")
		test(r, r.fake.register("t-value", format.Avro, `"int"`).GUID)
	})
}

func TestAnIDMayBeInAHeader(t *testing.T) {
	withIDs(t, func(r *rig, guid string) {
		other := r.fake.register("other", format.Avro, `"long"`).GUID
		r.expect("", withHeader(plain("x"), guid), withHeader(prefixed(7, ""), guid), withHeader(prefixed(1, ""), other))
		if v := r.expect(refused+"; 0: the schema "+other+" of the value is not registered", withHeader(plain("x"), other), plain("x")); v.invalid != 2 {
			r.Errorf("%d records are counted", v.invalid)
		}
	})
}

func TestAnIDEndsWithItsPermanentDeletion(t *testing.T) {
	for _, pause := range []time.Duration{time.Second, time.Hour} {
		withIDs(t, func(r *rig, _ string) {
			producesFor := func(span time.Duration) {
				for start := time.Now(); time.Since(start) < span; time.Sleep(pause) {
					r.Of("t").Check(batchOf(0, prefixed(1, "")), time.Now())
				}
			}
			r.fake.delete("t-value", 1, false)
			producesFor(2 * refreshEvery)
			r.expect("", prefixed(1, ""))
			r.fake.delete("t-value", 1, true)
			producesFor(refreshEvery)
			r.expect(refused, prefixed(1, ""))
		})
	}
}

func TestAKnownIDOutlastsAnOutage(t *testing.T) {
	for _, status := range []int{hanging, http.StatusNotFound, http.StatusInternalServerError} {
		withIDs(t, func(r *rig, _ string) {
			r.expect("", prefixed(1, ""))
			r.fake.answerWith(status)
			for range 100 {
				time.Sleep(time.Second)
				r.takesNoTime(func() { r.expect("", prefixed(1, "")) })
			}
			r.expect(retried, prefixed(2, ""))
		})
	}
}
