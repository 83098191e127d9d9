package schema

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/kafkatest"
)

// startRegistry returns the URL of an empty registry, which calls onPost before each registration.
func startRegistry(t *testing.T, onPost func()) string {
	r, err := registry.New(registry.Config{Kafka: kafkatest.Start(t).KafkaOpts(), URL: "http://127.0.0.1:1"})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if request.Method == http.MethodPost {
			onPost()
		}
		r.Handler().ServeHTTP(w, request)
	}))
	t.Cleanup(func() {
		server.Close()
		r.Close()
	})
	return server.URL
}

func execute(ctx context.Context, url, name, input string) (string, error) {
	var out strings.Builder
	cmd := Command()
	cmd.SetArgs([]string{name, "--registry", url})
	cmd.SetIn(strings.NewReader(input))
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	err := cmd.ExecuteContext(ctx)
	return out.String(), err
}

// sampleExport has a deleted version that precedes its reference within a context, and a version that was rolled back.
const sampleExport = `{"subject":":.x:a","version":1,"id":2,"schemaType":"AVRO","schema":"[\"F\"]",` +
	`"references":[{"name":"F","subject":"f","version":1}],"deleted":true,"compatibility":"BACKWARD"}
{"subject":":.x:f","version":1,"id":1,"schemaType":"AVRO","schema":"{\"type\":\"fixed\",\"name\":\"F\",\"size\":1}","deleted":true,"compatibility":"NONE"}
{"subject":"s","version":1,"id":1,"schemaType":"AVRO","schema":"\"int\"","compatibility":"FULL"}
{"subject":"s","version":2,"id":2,"schemaType":"AVRO","schema":"\"long\"","deleted":true,"compatibility":"FULL"}
`

func wantSample(t *testing.T, url string) {
	t.Helper()
	if got, err := execute(t.Context(), url, "export", ""); err != nil || got != sampleExport {
		t.Fatalf("the export is\n%s%v", got, err)
	}
}

func importSample(t *testing.T, url string) {
	t.Helper()
	if out, err := execute(t.Context(), url, "import", sampleExport); err != nil || strings.Contains(out, "Warning") {
		t.Fatal(out, err)
	}
	wantSample(t, url)
}

func TestImportKeepsEveryID(t *testing.T) {
	t.Parallel()
	url := startRegistry(t, func() {})
	importSample(t, url)
	importSample(t, url)
	for _, version := range []string{"1", "2"} {
		conflict := `{"subject":"new","version":1,"id":8,"schema":"\"bytes\""} {"subject":"s","version":` + version + `,"id":9,"schema":"\"string\""}`
		if _, err := execute(t.Context(), url, "import", conflict); err == nil || !strings.Contains(err.Error(), "there, not 9") {
			t.Errorf("replacing version %s: %v", version, err)
		}
		wantSample(t, url)
	}
}

func TestAnInterruptedImportRestoresModes(t *testing.T) {
	t.Parallel()
	ctx, interrupt := context.WithCancel(t.Context())
	url := startRegistry(t, interrupt)
	if _, err := execute(ctx, url, "import", sampleExport[strings.Index(sampleExport, `{"subject":"s"`):]); err == nil {
		t.Fatal("the import was not interrupted")
	}
	importSample(t, url) // it would warn of a subject in mode IMPORT
}

func TestTheIDOfAPermanentlyDeletedSchemaIsNotAssignedAfterAnImport(t *testing.T) {
	t.Parallel()
	origin, target := startRegistry(t, func() {}), startRegistry(t, func() {})
	importSample(t, origin)
	importSample(t, target)
	// useID registers a schema in each context, and deletes it permanently.
	useID := func(url string, want int) {
		client, err := sr.NewClient(sr.URLs(url))
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{"/subjects/gone", "/subjects/:.x:gone"} {
			var got struct{ ID int }
			err := errors.Join(
				callRegistry(t.Context(), client, http.MethodPost, path+"/versions", map[string]string{"schema": `"bytes"`}, &got),
				callRegistry(t.Context(), client, http.MethodDelete, path, nil, nil),
				callRegistry(t.Context(), client, http.MethodDelete, path+"?permanent=true", nil, nil))
			if err != nil || got.ID != want {
				t.Fatalf("%s has the id %d, want %d: %v", path, got.ID, want, err)
			}
		}
	}
	useID(origin, 3)
	exported, err := execute(t.Context(), origin, "export", "")
	if err != nil {
		t.Fatal(err)
	}
	for _, url := range []string{target, startRegistry(t, func() {})} {
		if out, err := execute(t.Context(), url, "import", exported); err != nil || strings.Contains(out, "Warning") {
			t.Fatal(out, err)
		}
		useID(url, 4)
	}
}
