package schemacheck

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/registry/format"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// fakeRegistry answers requests without a socket, so that tests can use a fake clock. It shows a soft-deleted version only on request.
type fakeRegistry struct {
	mu          sync.Mutex
	subjects    map[string]map[int]fakeVersion
	lastID      int32
	requests    int
	status      int    // of every response, if it is not 0; hanging never responds
	hangingPort string // never responds, if it is not empty
}

type fakeVersion struct {
	registered
	softDeleted bool
}

const hanging = -1

func (f *fakeRegistry) register(subject string, language format.Type, text string, references ...format.Reference) registered {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.subjects[subject] == nil {
		f.subjects[subject] = map[int]fakeVersion{}
	}
	f.lastID++
	r := registered{Schema: format.Schema{Type: language, Text: text, References: references}}
	r.ID, r.GUID = f.lastID, r.Hash().String()
	r.Version = slices.Max(append(slices.Collect(maps.Keys(f.subjects[subject])), 0)) + 1
	f.subjects[subject][r.Version] = fakeVersion{registered: r}
	return r
}

func (f *fakeRegistry) delete(subject string, number int, permanently bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.subjects[subject][number] = (fakeVersion{f.subjects[subject][number].registered, true}); permanently {
		delete(f.subjects[subject], number)
	}
}

func (f *fakeRegistry) answerWith(status int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.status = status
}

// asked returns the number of requests since the last call.
func (f *fakeRegistry) asked() (requests int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	requests, f.requests = f.requests, 0
	return requests
}

func (f *fakeRegistry) RoundTrip(r *http.Request) (*http.Response, error) {
	f.mu.Lock()
	f.requests++
	status, answer := f.status, f.answer(r.URL.Path, r.URL.Query().Get("deleted") == "true")
	if f.hangingPort != "" && r.URL.Port() == f.hangingPort {
		status = hanging
	}
	f.mu.Unlock()
	w := httptest.NewRecorder()
	switch {
	case status == hanging:
		<-r.Context().Done()
		return nil, r.Context().Err()
	case status != 0:
		http.Error(w, "no route", status)
	case answer == nil:
		http.Error(w, `{"error_code":40401}`, http.StatusNotFound)
	default:
		json.NewEncoder(w).Encode(answer)
	}
	return w.Result(), nil
}

func (f *fakeRegistry) answer(path string, withDeleted bool) any {
	var list []any
	for subject, all := range f.subjects {
		for number, v := range all {
			if v.softDeleted && !withDeleted {
				continue
			}
			switch path {
			case "/subjects/" + subject + "/versions":
				list = append(list, number)
			case "/subjects/" + subject + "/versions/" + strconv.Itoa(number):
				return v.registered
			case fmt.Sprintf("/schemas/ids/%d/subjects", v.ID):
				list = append(list, subject)
			case "/schemas/guids/" + v.GUID + "/ids":
				list = append(list, map[string]any{"context": ".", "id": v.ID})
			}
		}
	}
	if list == nil {
		return nil
	}
	return list
}

// rig is the validator of broker 1, with the topic t, whose subject is t-value.
type rig struct {
	testing.TB
	*Validator
	fake  *fakeRegistry
	image *metadata.Image
}

func newRig(t testing.TB) *rig {
	r := &rig{TB: t, fake: &fakeRegistry{subjects: map[string]map[int]fakeVersion{}}, image: metadata.Empty()}
	client := newRegistry(func(key string) (string, bool) {
		return map[string]string{registryKey: "http://127.0.0.1"}[key], key == registryKey
	})
	client.client.Transport = r.fake
	r.Validator = newValidator(Options{NodeID: 1, Budget: budget.New(64 << 20)}, client)
	t.Cleanup(r.Close)
	r.createOn(1, "t")
	return r
}

func (r *rig) createOn(broker int32, topic string) {
	p := wire.NewPartitionRecord()
	p.PartitionID, p.LeaderEpoch, p.PartitionEpoch = 0, 0, 0
	p.TopicID, p.Replicas, p.Isr, p.Leader = kafka.TopicID{6: 0x40, 15: topic[0]}, []int32{broker}, []int32{broker}, broker
	r.apply(&wire.TopicRecord{Name: topic, TopicID: p.TopicID}, p)
}

func (r *rig) apply(records ...wire.Message) {
	delta := metadata.NewDelta(r.image)
	for _, m := range records {
		if err := delta.Replay(m); err != nil {
			r.Fatal(err)
		}
	}
	r.image = delta.Apply(r.image.Offset()+int64(len(records)), 0, 0)
	r.Publish(r.image, delta)
}

func (r *rig) set(topic, key, value string) {
	r.apply(&wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: topic, Name: key, Value: &value})
}

func batchOf(codec record.Codec, records ...record.Record) []byte {
	o := record.NewBuilderOptions()
	o.Codec = codec
	b := record.NewBuilder(o)
	for _, r := range records {
		b.Append(r)
	}
	return b.Build(nil)
}

func plain(value string) record.Record { return record.Record{Value: []byte(value)} }

func prefixed(id int32, payload string) record.Record {
	return plain(string(binary.BigEndian.AppendUint32([]byte{0}, uint32(id))) + payload)
}

func withHeader(r record.Record, guid string) record.Record {
	hash, _ := format.ParseHash(guid)
	r.Headers = []record.RecordHeader{{Key: []byte("__value_schema_id"), Value: append([]byte{1}, hash[:]...)}}
	return r
}

// expect checks a batch for the topic t, and compares want with the beginning of its error code and its records' messages.
func (r *rig) expect(want string, records ...record.Record) Verdict {
	r.Helper()
	verdict := r.Of("t").Check(batchOf(record.CodecNone, records...), time.Now())
	got := kafka.CodeOf(verdict.Err).String()
	for _, e := range verdict.Records[:min(10, len(verdict.Records))] {
		got += fmt.Sprintf("; %d: %s", e.Index, e.Message)
	}
	if !strings.HasPrefix(got, cmp.Or(want, "NONE")) {
		r.Errorf("got  %.600s\nwant %s", got, want)
	}
	return verdict
}
