package worker_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/kafkatest"
)

type lacksSetting struct{}

func (lacksSetting) Apply(*connect.Record) (bool, error) {
	return false, connect.Fatal(errors.New("a setting is missing"))
}

func TestAFatalErrorIsNotTolerated(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	if err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "words", Value: []byte("tea")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	n := start(t, c, nil, connect.TransformClass{Class: "com.example.LacksSetting", Version: "1",
		New: func(connect.Config) (connect.Transform, error) { return lacksSetting{}, nil }})
	n.put("sink", map[string]string{"connector.class": "FileStreamSink", "topics": "words", "file": filepath.Join(t.TempDir(), "out"),
		"errors.tolerance": "all", "errors.restart": "none", "transforms": "t", "transforms.t.type": "com.example.LacksSetting"})
	await(t, "the task to fail", func() bool {
		tasks := n.status("sink").Tasks
		return len(tasks) == 1 && tasks[0].State == "FAILED" && strings.Contains(tasks[0].Trace, "a setting is missing")
	})
}
