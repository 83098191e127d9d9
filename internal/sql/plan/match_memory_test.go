package plan

import (
	"runtime"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/system/work"
)

func TestAPatternIsChargedWithItsClassesOfCharacters(t *testing.T) {
	live := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	for _, pattern := range []string{`^\pL{990}$`, `^(\pL){300}$`, `^(((()))){100}\pL$`, `^\pL{1,255}$`, strings.Repeat(`\pL`, 330)} {
		account, before := work.Account{Bytes: maxCompiled}, live()
		matches, err := matcher(&account, "~", pattern)
		if kept := live() - before; err != nil || kept > account.Used() {
			t.Errorf("%.20s keeps %d bytes, and is charged with %d: %v", pattern, kept, account.Used(), err)
		}
		runtime.KeepAlive(matches)
	}
}
