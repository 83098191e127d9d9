package expression

import (
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/java/javaregex"
	"github.com/millrace-io/millrace/internal/system/work"
)

func TestTheExpressionsOfAllSettingsShareOneLimit(t *testing.T) {
	pools := work.Process()
	pools.Pipelines = work.NewPool(8<<20, nil)
	defer work.SetProcess(pools)()
	large := func(i int) string { return fmt.Sprint("(?:ab|c){300}", i) }
	var kept []*javaregex.Expression
	for {
		e, err := Parse(large(len(kept)))
		if err != nil {
			if len(kept) < 2 || !strings.Contains(err.Error(), "raise --memory") {
				t.Fatalf("after %d expressions: %v", len(kept), err)
			}
			break
		}
		if kept = append(kept, e); len(kept) > 100 {
			t.Fatal("there is no limit")
		}
	}
	if again, err := Parse(large(0)); again != kept[0] {
		t.Errorf("a second task does not share the expression: %v", err)
	}
	if _, err := Parse("orders-(?!test).*"); err != nil {
		t.Errorf("large expressions lock a usual one out: %v", err)
	}
	runtime.KeepAlive(kept)
	if _, err := Parse(large(1000)); err != nil {
		t.Errorf("expressions without a user still count: %v", err)
	}
}

func TestNoPluginCompilesASettingItself(t *testing.T) {
	for _, directory := range []string{"..", "../../connect", "../../connectors", "../../../connect"} {
		checkNoneCompiles(t, os.DirFS(directory))
	}
}

func checkNoneCompiles(t *testing.T, connect fs.FS) {
	err := fs.WalkDir(connect, ".", func(path string, _ fs.DirEntry, err error) error {
		exempt := strings.HasPrefix(path, "logs/logstash/") || strings.HasPrefix(path, "expression/") // from-logstash runs in no worker
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || exempt {
			return err
		}
		text, err := fs.ReadFile(connect, path)
		if strings.Contains(string(text), "javaregex.Parse(") {
			t.Errorf("%s calls javaregex.Parse; call expression.Parse", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
