// Package expression compiles the regular expressions in the settings of plugins. In a process that also runs a broker, all tasks share the
// compiled expressions, which together may take as much memory as the pipelines.
package expression

import (
	"fmt"
	"maps"
	"runtime"
	"sync"
	"weak"

	"github.com/millrace-io/millrace/internal/java/javaregex"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/work"
)

const (
	// minBytes is the memory for the shortest expression, and charBytes that for a character in the backtracking engine.
	minBytes, charBytes = 2 << 10, 512
	// usualBytes is the maximum size of an expression that may take the last quarter of the limit, so that large expressions cannot leave
	// ordinary ones without memory.
	usualBytes = 256 << 10
)

// compiled has the expressions by their text. One counts until the garbage collector has found that no plugin uses it.
var compiled = struct {
	sync.Mutex
	byText map[string]entry
	bytes  int64
}{byText: map[string]entry{}}

type entry struct {
	expression weak.Pointer[javaregex.Expression]
	bytes      int64
}

// Parse is [javaregex.Parse] within the limit. It compiles one expression at a time.
func Parse(text string) (*javaregex.Expression, error) {
	pipelines := work.Process().Pipelines
	if pipelines == nil {
		return javaregex.Parse(text)
	}
	compiled.Lock()
	defer compiled.Unlock()
	if e := compiled.byText[text].expression.Value(); e != nil {
		return e, nil
	}
	compiled.bytes -= compiled.byText[text].bytes
	delete(compiled.byText, text)
	e, err := javaregex.Parse(text)
	if err != nil {
		return nil, err
	}
	size, limit := sizeOf(e), pipelines.Size()
	if size > usualBytes {
		limit = limit / 4 * 3
	}
	if compiled.bytes+size > limit {
		forgetUnused()
	}
	if compiled.bytes+size > limit {
		return nil, fmt.Errorf("the regular expression needs %s of memory, and those of other settings have %s of %s; "+
			"shorten them, raise --memory, or run the connector on a worker",
			amount.Bytes(size), amount.Bytes(compiled.bytes), amount.Bytes(limit))
	}
	compiled.byText[text] = entry{weak.Make(e), size}
	compiled.bytes += size
	return e, nil
}

// sizeOf returns the charge for compiling an expression. That is about twice what its two compiled forms keep.
func sizeOf(e *javaregex.Expression) int64 {
	size := int64(len(e.String())) * charBytes
	if linear, is := e.RE2(); is {
		var a work.Account
		_, _, _ = a.Regexp(linear) // it has compiled before
		size = a.Used()
	}
	return minBytes + size
}

func forgetUnused() {
	runtime.GC()
	maps.DeleteFunc(compiled.byText, func(_ string, e entry) bool {
		unused := e.expression.Value() == nil
		if unused {
			compiled.bytes -= e.bytes
		}
		return unused
	})
}
