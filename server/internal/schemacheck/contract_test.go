package schemacheck

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/contract"
	"github.com/millrace-io/millrace/internal/schema/validate"
	"github.com/millrace-io/millrace/registry/format"
)

const (
	payment = `{"type":"object","required":["cents"],"properties":{"cents":{"minimum":1}},"additionalProperties":false}`
	refused = "INVALID_RECORD"
	retried = "REQUEST_TIMED_OUT"
)

// inMode runs a test on a fake clock. The topic t has a contract, and payment is the schema 1 of its subject.
func inMode(t *testing.T, mode contract.Mode, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.fake.register("t-value", format.JSON, payment)
		r.set("t", contract.ModeKey, string(mode))
		time.Sleep(2 * time.Second)
		test(r)
	})
}

// takesNoTime fails if a function waits for anything.
func (r *rig) takesNoTime(f func()) {
	r.Helper()
	start := time.Now()
	if f(); time.Since(start) > 0 {
		r.Errorf("it has waited for %v", time.Since(start))
	}
}

func TestARefusalNamesTheRecordAndTheField(t *testing.T) {
	inMode(t, contract.Reject, func(r *rig) {
		guid := r.fake.register("t-value", format.Avro, `{"type":"record","name":"P","fields":[{"name":"cents","type":"int"}]}`).GUID
		r.fake.register("other", format.Avro, `"int"`)
		r.expect("", prefixed(1, `{"cents":1}`), plain(`{"cents":1}`), record.Record{}, prefixed(2, "\x02"), withHeader(plain("\x00"), guid))
		verdict := r.expect(refused+"; 1: the value violates version 1 of the subject t-value: field \"secret\": the schema does not allow it"+
			"; 2: the value violates version 1 of the subject t-value: field cents: it is below the minimum of 1"+
			"; 3: the value violates version 2 of the subject t-value: field cents: the record ends too early"+
			"; 4: the value's schema 3 is no version of the subject t-value"+
			"; 5: the value violates version 2 of the subject t-value: 5 bytes follow the record"+
			"; 6: the header __value_schema_id has no schema id",
			plain(`{"cents":1}`), plain(`{"secret":1}`), prefixed(1, `{"cents":0}`), prefixed(2, ""), prefixed(3, "\x02"),
			withHeader(prefixed(2, "\x02"), guid),
			record.Record{Value: []byte(`{"cents":1}`), Headers: []record.RecordHeader{{Key: []byte("__value_schema_id"), Value: []byte("1")}}})
		r.Of("t").Count("User:ann", verdict)
		want := UserCounts{User: "ann", Rejected: 6, Last: time.Now(),
			Example: "the value violates version 1 of the subject t-value: field *: the schema does not allow it"}
		if got := r.Statuses()[0].Users; !slices.Equal(got, []UserCounts{want}) {
			r.Errorf("the counts are %+v", got)
		}
	})
}

func TestAVersionCountsAsSoonAsItIsRegistered(t *testing.T) {
	inMode(t, contract.Reject, func(r *rig) {
		r.expect(refused, prefixed(2, "1"))
		r.fake.register("t-value", format.JSON, `{"type":"integer"}`)
		r.expect("", prefixed(2, "1"))
		r.expect(refused, plain(`"text"`))
		r.fake.register("t-value", format.JSON, `{"type":"string"}`)
		r.expect("", plain(`"text"`), plain("1"), plain(`{"cents":1}`))
	})
}

func TestOnlyAPermanentDeletionInvalidatesAVersion(t *testing.T) {
	inMode(t, contract.Reject, func(r *rig) {
		r.fake.register("t-value", format.JSON, `{"type":"integer"}`)
		r.fake.delete("t-value", 2, false)
		time.Sleep(refreshEvery)
		r.expect("", prefixed(2, "1"), plain("1"))
		r.fake.delete("t-value", 2, true)
		r.fake.register("t-value", format.JSON, `{"type":"string"}`) // it gets the same version
		time.Sleep(refreshEvery)
		r.expect(refused+"; 0: the value's schema 2 is no version", prefixed(2, "1"))
		r.expect(refused, plain("1"))
		r.expect("", prefixed(3, `""`))
	})
}

func TestAnUnavailableRegistryStopsNoKnownSchema(t *testing.T) {
	for _, status := range []int{hanging, http.StatusNotFound, http.StatusUnauthorized, http.StatusInternalServerError} {
		inMode(t, contract.Reject, func(r *rig) {
			r.fake.answerWith(status)
			time.Sleep(time.Hour)
			r.takesNoTime(func() {
				r.expect("", prefixed(1, `{"cents":1}`), plain(`{"cents":1}`), record.Record{})
				r.expect(refused, prefixed(1, `{}`))
			})
			r.expect(refused, plain(`{}`))
			r.expect(retried, prefixed(2, "1"))
			if r.Statuses()[0].Problem == nil {
				r.Errorf("with the status %d, there is no problem", status)
			}
			r.fake.answerWith(0)
			time.Sleep(refreshEvery + registryTimeout)
			if r.expect(refused, prefixed(2, "1")); r.Statuses()[0].Problem != nil {
				r.Errorf("the problem lasts: %v", r.Statuses()[0].Problem)
			}
		})
	}
}

func TestTheReportingModeNeverRefusesOrWaits(t *testing.T) {
	inMode(t, contract.Report, func(r *rig) {
		counts := func(invalid, unchecked int64, records ...record.Record) {
			r.Helper()
			r.takesNoTime(func() {
				if v := r.expect("", records...); v.invalid != invalid || v.unchecked != unchecked {
					r.Errorf("%d records are invalid and %d unchecked, want %d and %d", v.invalid, v.unchecked, invalid, unchecked)
				}
			})
			time.Sleep(2 * time.Second)
		}
		counts(2, 0, plain(`{"cents":1}`), plain(`{}`), prefixed(1, "{"))
		r.fake.register("t-value", format.Avro, `"int"`)
		counts(0, 2, prefixed(2, "\x02"), prefixed(9, "")) // neither is known yet
		counts(1, 0, prefixed(2, "\x02"), prefixed(9, ""))
		r.fake.answerWith(hanging)
		counts(1, 1, plain(`{}`), prefixed(8, ""))
		counts(0, 1, prefixed(8, ""))
		r.set("t", contract.SubjectKey, "never-loaded")
		counts(0, 2, plain(`{}`), prefixed(1, "{"), record.Record{})
	})
}

func TestASubjectWithoutSchemasRefusesAllButTombstones(t *testing.T) {
	inMode(t, contract.Reject, func(r *rig) {
		r.set("t", contract.SubjectKey, "a/b")
		r.expect("", record.Record{})
		r.expect(refused+"; 0: the registry has no subject a/b", plain("{}"))
		r.fake.register("a/b", format.Avro, `"int"`)
		r.expect(refused+"; 0: the value has no schema id, and the subject a/b has no JSON Schema", plain("{}"))
	})
}

func TestReferencesComeOnlyFromTheRegistry(t *testing.T) {
	inMode(t, contract.Reject, func(r *rig) {
		r.fake.register("amount", format.JSON, `{"type":"integer"}`)
		r.fake.delete("amount", 1, false)
		r.fake.register("t-value", format.JSON, `{"items":{"$ref":"amount.json"}}`, format.Reference{Name: "amount.json", Subject: "amount", Version: 1})
		r.fake.register("t-value", format.JSON, `{"$ref":"other.json"}`)
		r.expect("", prefixed(3, "[1]"), prefixed(1, `{"cents":1}`))
		r.expect(refused+"; 0: the value violates version 2 of the subject t-value: field [0]: it is not of the type integer", prefixed(3, "[1.5]"))
		r.expect(refused+"; 0: in the subject t-value, version 3 cannot be used", prefixed(4, "1"))
	})
}

func TestTheRegistryIsAskedLittle(t *testing.T) {
	inMode(t, contract.Reject, func(r *rig) {
		for i := range 20 {
			r.fake.register("t-value", format.JSON, fmt.Sprintf(`{"const":%d}`, i))
		}
		r.createOn(2, "elsewhere")
		r.set("elsewhere", contract.ModeKey, "reject")
		r.expect("", plain("0"))
		r.fake.asked()
		if time.Sleep(refreshEvery + time.Second); r.fake.asked() != 2 {
			r.Error("a refresh does not take two requests, for the list and for the newest version")
		}
		for start, id := time.Now(), int32(100); time.Since(start) < time.Second; id++ {
			r.expect(refused, prefixed(id, ""))
		}
		if asked := r.fake.asked(); asked > 2*int(time.Second/loadSpacing+1) {
			r.Errorf("a producer with unknown ids causes %d requests a second", asked)
		}
	})
}

func TestSchemasCountInTheMemoryBudget(t *testing.T) {
	inMode(t, contract.Reject, func(r *rig) {
		r.fake.register("t-value", format.JSON, fmt.Sprintf(`{"description":%q}`, strings.Repeat("x", 100_000)))
		if r.expect("", prefixed(2, "1")); r.budget.InUse() < 100_000 {
			r.Errorf("only %d bytes are counted", r.budget.InUse())
		}
		r.fake.register("t-value", format.JSON, fmt.Sprintf(`{"description":%q}`, strings.Repeat("y", 100_000)))
		r.expect(retried, prefixed(3, "1"))
		r.fake.delete("t-value", 2, true)
		time.Sleep(2 * refreshEvery)
		r.expect("", prefixed(3, "1"))
		r.apply(&wire.RemoveTopicRecord{TopicID: r.image.Topic("t").ID})
		if synctest.Wait(); r.Of("t") != nil || r.budget.InUse() != 0 {
			r.Errorf("after the topic's deletion, %d bytes are counted", r.budget.InUse())
		}
	})
}

func TestLargeRecordsAreCheckedOnceWithMoreMemory(t *testing.T) {
	inMode(t, contract.Reject, func(r *rig) {
		r.fake.register("t-value", format.JSON, `{"items":{"type":"integer"}}`)
		large := "[" + strings.Repeat("1,", 50_000)
		for _, codec := range []record.Codec{record.CodecNone, record.CodecLz4} {
			v := r.Of("t").Check(batchOf(codec, prefixed(1, "{}"), prefixed(2, large+"1]"), prefixed(2, large+"1.5]")), time.Now())
			if v.invalid != 2 || v.Records[1].Index != 2 || !strings.Contains(v.Records[1].Message, "field [50000]") {
				r.Errorf("with %v, the verdict is %+v", codec, v)
			}
		}
	})
}

func TestTheWorkOfABatchIsBounded(t *testing.T) {
	const exponential = `{"anyOf":[{"items":{"$ref":"#"},"contains":false},{"items":{"$ref":"#"}}]}`
	costly := prefixed(2, strings.Repeat("[", 50)+strings.Repeat("]", 50))
	inMode(t, contract.Reject, func(r *rig) {
		r.fake.register("t-value", format.JSON, exponential)
		r.expect(refused+"; 0: the value violates version 2 of the subject t-value: it takes too much work to validate", costly, prefixed(2, "[[]]"))
		s := scan{topic: r.Of("t"), spent: maxSteps - 1000, versions: r.Of("t").subject.versions.Load(), bytes: 1 << 20}
		s.validator = new(validate.Validator)
		if err := s.visit(1, costly); kafka.CodeOf(err) != kafka.MessageTooLarge {
			r.Errorf("the record that exhausts its batch gives %v", err)
		}
		many := r.expect(refused, slices.Repeat([]record.Record{prefixed(1, "{}")}, 2*maxRecordErrors)...)
		if len(many.Records) != maxRecordErrors {
			r.Errorf("the response names %d records", len(many.Records))
		}
	})
}

func TestTheUsersOfATopicAreBounded(t *testing.T) {
	inMode(t, contract.Report, func(r *rig) {
		for i := range 2 * maxUsers {
			r.Of("t").Count(fmt.Sprint("User:u", i), r.expect("", plain("{}")))
		}
		r.set("t", contract.ModeKey, "reject")
		if users := r.Statuses()[0].Users; len(users) != maxUsers+1 || users[0].User != "(other)" || users[0].Reported != maxUsers {
			r.Errorf("the counts are %+v", users)
		}
	})
}

func TestTheBatchesOfARequestWaitForTheRegistryOnce(t *testing.T) {
	for status, limit := range map[int]time.Duration{0: loadSpacing, http.StatusInternalServerError: loadSpacing, hanging: registryTimeout} {
		inMode(t, contract.Reject, func(r *rig) {
			r.fake.answerWith(status)
			received := time.Now()
			time.Sleep(time.Millisecond)
			for range 50 {
				if v := r.Of("t").Check(batchOf(record.CodecNone, plain(`{}`)), received); kafka.CodeOf(v.Err) != kafka.InvalidRecord {
					r.Fatalf("with the status %d, the error is %v", status, v.Err)
				}
			}
			if waited := time.Since(received); waited > limit {
				r.Errorf("with the status %d, the request has waited for %v", status, waited)
			}
		})
	}
}

func TestAnInstanceThatHangsDelaysOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.registry.urls, r.fake.hangingPort = []string{"http://127.0.0.1:1", "http://127.0.0.1:2"}, "1"
		for i := range 20 {
			r.fake.register("t-value", format.JSON, fmt.Sprintf(`{"const":%d}`, i))
		}
		r.set("t", contract.ModeKey, "reject")
		time.Sleep(registryTimeout + time.Second)
		r.takesNoTime(func() { r.expect("", prefixed(1, "0")) })
	})
}

func TestVersionsThatNoRecordNeedsGiveUpTheirMemory(t *testing.T) {
	inMode(t, contract.Reject, func(r *rig) {
		register := func(i int) int32 { // three of these fit
			return r.fake.register("t-value", format.Avro, fmt.Sprintf(`{"type":"fixed","name":"F","size":0,"doc":"%d%s"}`, i, strings.Repeat("x", 50_000))).ID
		}
		passesSoon := func(id int32) {
			r.Helper()
			for range 3 {
				r.Of("t").Check(batchOf(record.CodecNone, prefixed(id, "")), time.Now())
			}
			r.expect("", prefixed(id, ""))
		}
		oldest := register(0)
		passesSoon(oldest)
		for i := range 6 {
			passesSoon(register(1 + i))
			for range 3 {
				time.Sleep(reloadEvery)
				r.takesNoTime(func() { r.expect("", prefixed(oldest, "")) })
			}
		}
		passesSoon(oldest + 1) // a producer is rolled back
	})
}
