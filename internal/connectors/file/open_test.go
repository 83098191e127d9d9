package file

import (
	"os"
	"path/filepath"
	"testing"
)

func TestASinkThatCannotOpenItsFileHasNothingWrongToClose(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "logs")
	c, err := Sink.Config.Parse(map[string]string{"file": filepath.Join(dir, "out")})
	if err != nil {
		t.Fatal(err)
	}
	if task, err := openSink(c, nil); task != nil || err == nil {
		t.Fatalf("without its directory the sink is %v: %v", task, err)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	task, err := openSink(c, nil)
	if err != nil {
		t.Fatal(err)
	}
	s := task.(*sink)
	s.name = filepath.Join(dir, "gone", "out") // as if the directory was moved
	if err := s.Flush(t.Context()); err == nil {
		t.Error("the sink has opened a file without a directory")
	}
	if err := s.Close(); err != nil {
		t.Errorf("closing: %v", err)
	}
}
