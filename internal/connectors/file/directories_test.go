package file

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/connect/confine"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Neither .. nor a symbolic link leads out of the directories, when a configuration is checked and when the file is opened.
func TestFilesStayInTheirDirectories(t *testing.T) {
	base := t.TempDir()
	inside, outside := filepath.Join(base, "in"), filepath.Join(base, "out")
	for _, dir := range []string{inside, outside, filepath.Join(inside, "sub")} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	write(t, filepath.Join(inside, "log"), "line\n")
	write(t, filepath.Join(outside, "secret"), "geheim\n")
	for link, to := range map[string]string{
		"in/absolute": filepath.Join(inside, "log"), "in/relative": "log", "in/leaves": filepath.Join(outside, "secret"), "in/climbs": "../out/secret", "in/away": outside,
		"in/new": filepath.Join(outside, "made"), "out/back": inside, "named": inside,
	} {
		linkErr := os.Symlink(to, filepath.Join(base, filepath.FromSlash(link)))
		testrun.Needs(t, "symbolic links", linkErr == nil)
	}
	source, sink := In([]string{filepath.Join(base, "none"), filepath.Join(base, "named")})
	for _, test := range []struct {
		name    string
		allowed bool
	}{
		{"in/log", true}, {"in/sub/../log", true}, {"in/absolute", true}, {"in/relative", true}, {"named/log", true}, {"out/back/log", true}, {"in/sub/later", true}, {"in/later/log", true},
		{"out/secret", false}, {"in/../out/secret", false}, {"in/leaves", false}, {"in/climbs", false}, {"in/away/secret", false}, {"in/away/later", false}, {"inner", false},
	} {
		name := base + "/" + test.name // Join would drop the ..
		for _, validate := range []func() []connect.KeyError{
			func() []connect.KeyError {
				c, _ := source.Config.Parse(map[string]string{"file": name, "topic": "t"})
				return source.Validate(t.Context(), c)
			},
			func() []connect.KeyError {
				c, _ := sink.Config.Parse(map[string]string{"file": name})
				return sink.Validate(t.Context(), c)
			},
		} {
			if wrong := validate(); (len(wrong) == 0) != test.allowed || len(wrong) > 0 && !strings.Contains(wrong[0].Error(), "file.connectors.directories names: "+base) {
				t.Errorf("%s: %v", test.name, wrong)
			}
		}
		f, err := confine.Directories{inside}.Open(name, os.O_RDONLY)
		if err == nil {
			f.Close()
		}
		if refused := err != nil && !os.IsNotExist(err); refused == test.allowed {
			t.Errorf("opening %s: %v", test.name, err)
		}
	}
	// A link to a file that does not exist yet is found out when the sink makes that file.
	if f, err := (confine.Directories{inside}).Open(filepath.Join(inside, "new"), os.O_CREATE|os.O_WRONLY); err == nil {
		f.Close()
		t.Error("a file was made outside")
	}

	s := connecttest.NewSource(t, source, map[string]string{"file": filepath.Join(inside, "log"), "topic": "t"})
	if got := texts(s.Poll(1)); got[0] != "line" {
		t.Errorf("%q", got)
	}
	k := connecttest.NewSink(t, sink, map[string]string{"file": filepath.Join(inside, "sub", "made")})
	k.Put(connecttest.Records("t", "a")...)
	k.Flush()
	if b, _ := os.ReadFile(filepath.Join(inside, "sub", "made")); string(b) != "a\n" {
		t.Errorf("%q", b)
	}
}

// The file that follows in a rotation is checked, too.
func TestARotationDoesNotLeadOut(t *testing.T) {
	t.Parallel()
	inside, outside := t.TempDir(), t.TempDir()
	name := filepath.Join(inside, "log")
	write(t, name, "line\n")
	write(t, filepath.Join(outside, "secret"), "geheim\n")
	source, _ := In([]string{inside})
	s := connecttest.NewSource(t, source, map[string]string{"file": name, "topic": "t"})
	s.Poll(1)
	if err := os.Rename(name, name+".1"); err != nil {
		t.Fatal(err)
	}
	linkErr := os.Symlink(filepath.Join(outside, "secret"), name)
	testrun.Needs(t, "symbolic links", linkErr == nil)
	if err := s.Err(); !strings.Contains(err.Error(), "outside the directories") {
		t.Error(err)
	}
}
